"""Random commands get the replies of the newest Redis, and leave the same data. Then each key goes either way by
DUMP and RESTORE."""

from cluster import URLS, kill_leader
from random_commands import Draw
from real_redis import Error, Plain, contents, fields, same_contents, server

COMMANDS = 30_000


def comparable(command, reply):
    if isinstance(reply, Error):
        return reply.split()[0]
    if command[0] == "XINFO":
        return fields(reply) if command[1] == "STREAM" else [fields(row) for row in reply]
    if command[0] == "XPENDING" and len(command) > 3:
        return [[row[0], row[1], row[3]] for row in reply]
    if command[0] == "GEOPOS":
        return [place and [round(float(degrees), 9) for degrees in place] for place in reply]
    # Two servers may pack the same sketch in two ways.
    return b"HYLL" if isinstance(reply, bytes) and reply.startswith(b"HYLL") else reply


def copy(keys, source, target):
    for key in keys:
        reply = target("RESTORE", key, max(source("PTTL", key), 0), source("DUMP", key), "REPLACE")
        assert reply == b"OK", f"{key}: {reply}"


with server("redis-8", "--sanitize-dump-payload", "yes") as (url, _):
    real, torc, draw, differences = Plain(url), Plain(URLS[0]), Draw(1), []
    for number in range(COMMANDS):
        if number == COMMANDS // 2:
            kill_leader()
        command = draw.command()
        expected, found = (comparable(command, client(*command)) for client in (real, torc))
        if found != expected:
            differences.append(f"{number}: {command!s:.300}: found {found!s:.700}, expected {expected!s:.700}")
            assert len(differences) < 5, "\n".join(differences)
    assert not differences, "\n".join(differences)
    before = contents(real)
    same_contents(contents(torc), before)
    real("FLUSHDB")
    copy(before, torc, real)
    same_contents(contents(real), before)
    torc("FLUSHDB")
    copy(before, real, torc)
    same_contents(contents(torc), before)
