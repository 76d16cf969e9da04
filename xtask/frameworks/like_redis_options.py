"""Sends each command and each option that Redis 7.2 documents, in its shortest form, to that Redis and to Torc.

Torc has it if both succeed, or both fail with the same text, to which Torc may add. The administration of servers and
clusters is left out.
"""

from cluster import URLS, kill_leader, same
from real_redis import Error, Plain, server

LEFT_OUT_GROUPS = (b"server", b"cluster", b"sentinel")
# The commands of those groups that applications send.
FOR_APPLICATIONS = (b"command", b"dbsize", b"flushall", b"flushdb", b"info", b"memory|usage", b"swapdb", b"time")
# What Redis's own documents mark as internal.
INTERNAL = (b"pfdebug", b"pfselftest")
SAMPLES = {b"key": "k", b"pattern": "*", b"double": "0.01"}
SAMPLES_BY_NAME = {b"protover": 2, b"sha1": "0" * 40, b"username": "default"}
SAMPLES_BY_NAME |= dict.fromkeys((b"index", b"index1", b"index2", b"numlocal"), 0)
MISSING = (
    "client kill LADDR",
    "client pause",
    "client unpause",
    "command getkeysandflags",
    "script debug YES",
    "script debug SYNC",
)


def table(flat):
    return dict(zip(flat[::2], flat[1::2], strict=True))


def forms(argument):
    """The words of an argument: first its shortest form, and then one for each further token in it."""
    argument = table(argument)
    kind, inner = argument[b"type"], argument.get(b"arguments")
    if kind == b"oneof":
        found = [form for choice in inner for form in forms(choice)]
    elif kind == b"block":
        found = sequences(inner)
    else:
        found = [[] if kind == b"pure-token" else [SAMPLES_BY_NAME.get(argument[b"name"], SAMPLES.get(kind, 1))]]
    found = [[argument[b"token"], *form] for form in found] if b"token" in argument else found
    return [[], *found] if b"optional" in argument.get(b"flags", []) else found


def sequences(arguments):
    """The shortest form of all arguments, and then that with one of them varied."""
    each = [forms(argument) for argument in arguments]
    shortest = [found[0] for found in each]
    varied = [[*shortest[:at], form, *shortest[at + 1 :]] for at, found in enumerate(each) for form in found[1:]]
    return [[word for form in parts for word in form] for parts in (shortest, *varied)]


def calls(documents, is_wanted=False):
    for name, about in sorted(table(documents).items()):
        about = table(about)
        wanted = is_wanted or name in FOR_APPLICATIONS or about[b"group"] not in LEFT_OUT_GROUPS
        if b"subcommands" in about:
            yield from calls(about[b"subcommands"], name in FOR_APPLICATIONS)
        elif wanted and name not in INTERNAL:
            yield from ([*name.split(b"|"), *words] for words in sequences(about.get(b"arguments", [])))


def outcome(url, words):
    """The error, "success" or "silence". A new connection and an empty database keep the calls apart."""
    client = Plain(url)
    client("FLUSHDB")
    client.socket.settimeout(0.2 if words[:2] == [b"client", b"reply"] else 10)
    try:
        reply = client(*words)
    except TimeoutError:
        return "silence"
    finally:
        client.socket.close()
    return reply if isinstance(reply, Error) else "success"


def shown(words):
    return " ".join(word.decode() if isinstance(word, bytes) else str(word) for word in words)


kill_leader()
with server("redis-7") as (url, _):
    documented = list(calls(Plain(url)("COMMAND", "DOCS")))
    outcomes = {shown(words): (outcome(URLS[0], words), outcome(url, words)) for words in documented}
differing = {call: (ours, theirs) for call, (ours, theirs) in outcomes.items() if not ours.startswith(theirs)}
print(f"{len(outcomes) - len(differing)} of {len(outcomes)} commands and options agree")
same({call: pair for call, pair in differing.items() if not call.startswith(MISSING)}, {})
same([name for name in MISSING if not any(call.startswith(name) for call in differing)], [])
