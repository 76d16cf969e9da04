"""Random commands on a few keys of each type. Many are refused, on purpose."""

import random

LATER_MS = 4_000_000_000_000


class Draw(random.Random):
    def one(self, *choices):
        return self.choice(choices)

    def maybe(self, *words):
        return list(words) if self.random() < 0.3 else []

    def key(self, kind):
        return f"{kind if self.random() < 0.98 else self.choice('shxgp')}{self.randrange(3)}"

    def text(self):
        return self.one("a", "b", "7", "-129", "70000", "x" * 200, f"v{self.randrange(40)}")

    def id(self):
        return f"{self.randrange(1, 60)}-{self.randrange(2)}"

    def fields(self, width=1):
        names = [self.text() for _ in range(self.randint(1, 3))]
        return ["FIELDS", len(names), *(word for name in names for word in [name, self.text()][:width])]

    def place(self):
        return self.one([self.uniform(-180, 180), self.uniform(-85, 85)], [self.uniform(13, 14), self.uniform(52, 53)])

    def on_stream(self):
        key, group, consumer = self.key("x"), self.one("g", "h"), self.one("ann", "bob", "c" * 200)
        ids = [self.id() for _ in range(self.randint(1, 8))]
        return self.one(
            *[["XADD", key, self.one(self.id(), f"{self.randrange(1, 60)}-*"), self.one("f", "g"), self.text()]] * 4,
            ["XDEL", key, *ids],
            ["XTRIM", key, "MAXLEN", self.randrange(30)],
            ["XSETID", key, self.id(), *self.maybe("MAXDELETEDID", self.id())],
            ["XGROUP", "CREATE", key, group, self.one("$", "0", self.id()), *self.maybe("MKSTREAM")],
            ["XGROUP", "SETID", key, group, self.one("$", "0", self.id())],
            ["XGROUP", self.one("CREATECONSUMER", "DELCONSUMER"), key, group, consumer],
            self.one(["XGROUP", "DESTROY", key, group], ["DEL", key], *[["XLEN", key]] * 8),
            *[["XREADGROUP", "GROUP", group, consumer, "COUNT", 2, *self.maybe("NOACK"), "STREAMS", key, ">"]] * 3,
            ["XREADGROUP", "GROUP", group, consumer, *self.maybe("COUNT", 1), "STREAMS", key, self.one("0", self.id())],
            ["XACK", key, group, *ids],
            ["XPENDING", key, group, *self.one([], ["-", "+", 5, *self.maybe(consumer)], ["(" + ids[0], "+", 2])],
            ["XCLAIM", key, group, consumer, self.one(0, 10**9), *ids, *self.maybe("FORCE"), *self.maybe("JUSTID")],
            ["XCLAIM", key, group, consumer, 0, *ids, "RETRYCOUNT", 5, *self.maybe("LASTID", self.id())],
            ["XAUTOCLAIM", key, group, consumer, self.one(0, 10**9), self.one("-", ids[0]), "COUNT", self.one(1, 3)],
            ["XINFO", *self.one(["STREAM", key], ["GROUPS", key], ["CONSUMERS", key, group])],
        )

    def on_hash(self):
        key, at = self.key("h"), self.one(1, *[LATER_MS + self.randrange(9)] * 9)
        return self.one(
            *[["HSET", key, self.text(), self.text()]] * 3,
            ["HINCRBY", key, self.text(), 1],
            ["HDEL", key, self.text()],
            *[["HPEXPIREAT", key, at, *self.maybe(self.one("NX", "XX", "GT", "LT")), *self.fields()]] * 2,
            [self.one("HPEXPIRETIME", "HEXPIRETIME", "HPERSIST", "HGETDEL"), key, *self.fields()],
            ["HGETEX", key, *self.one([], ["PERSIST"], ["PXAT", at]), *self.fields()],
            [
                "HSETEX",
                key,
                *self.maybe(self.one("FNX", "FXX")),
                *self.one([], ["KEEPTTL"], ["PXAT", at]),
                *self.fields(2),
            ],
            self.one(["RENAME", key, self.key("h")], ["COPY", key, self.key("h"), "REPLACE"], ["HLEN", key]),
        )

    def on_places(self):
        key, member, reach = self.key("g"), f"m{self.randrange(300)}", self.one(5, 60, 900, 9000)
        centre = self.one(["FROMMEMBER", member], ["FROMLONLAT", *self.place()])
        area = self.one(["BYRADIUS", reach], ["BYBOX", reach, reach / 2])
        return self.one(
            *[["GEOADD", key, *self.maybe(self.one("NX", "XX")), *self.maybe("CH"), *self.place(), member]] * 3,
            ["GEODIST", key, member, f"m{self.randrange(300)}", *self.maybe(self.one("km", "ft", "mi", "yd"))],
            [self.one("GEOHASH", "GEOPOS"), key, member],
            ["GEOSEARCH", key, *centre, *area, "km", self.one("ASC", "DESC"), *self.maybe("WITHDIST", "WITHHASH")],
            ["GEORADIUS", key, *self.place(), reach, "mi", "COUNT", 3],
            ["GEOSEARCHSTORE", "found", key, *centre, *area, "km"],
            [self.one("ZRANK", "ZREVRANK"), key, member, "WITHSCORE"],
        )

    def on_string(self):
        key, sketch = self.key("s"), self.key("p")
        return self.one(
            ["SET", key, self.text(), *self.maybe(self.one("IFEQ", "IFNE"), self.text()), *self.maybe("GET")],
            ["DELEX", key, self.one("IFEQ", "IFNE"), self.text()],
            ["DIGEST", self.one("s0", "h0", "none")],
            ["PFADD", sketch, *(self.random() for _ in range(self.one(0, 1, 5, 300)))],
            ["PFCOUNT", sketch, *self.maybe(self.key("p"))],
            self.one(["PFMERGE", sketch, self.key("p")], ["DEL", sketch]),
            ["PEXPIREAT", self.key(self.choice("shxg")), LATER_MS],
            ["RPUSH", "list", self.text()],
            [self.one("SADD", "SREM"), "set", self.text()],
            ["INCR", "counter"],
        )

    def command(self):
        return self.one(self.on_stream, self.on_stream, self.on_hash, self.on_places, self.on_string)()
