"""Writes the answers of a real Redis 7.0 into answers.txt: `python3 record.py PORT`. It FLUSHES that server."""

import hashlib
import pathlib
import socket
import sys


def shown(data):
    return "".join(chr(byte) if 32 <= byte < 127 else f"\\x{byte:02x}" for byte in data)


def reply():
    line = server.readline()[:-2]
    if line in (b"$-1", b"*-1"):
        return "nil"
    if line.startswith(b"*"):
        return "[" + ", ".join(reply() for _ in range(int(line[1:]))) + "]"
    if line.startswith(b"$"):
        return "'" + shown(server.read(int(line[1:]) + 2)[:-2]) + "'"
    return shown(line.removeprefix(b":"))


def ask(*words):
    server.write(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
    server.flush()
    return reply()


server = socket.create_connection(("127.0.0.1", int(sys.argv[1]))).makefile("rwb")
path = pathlib.Path(__file__).with_name("answers.txt")
lines = []
for line in path.read_text().splitlines():
    if line.startswith("  => "):
        continue
    lines.append(line)
    if line and not line.startswith("--"):
        script = line.replace("¶", "\n").encode()
        ask(b"FLUSHDB")
        answer = ask(b"EVAL", script, b"1", b"key", b"one", b"2")
        lines.append("  => " + answer.replace(hashlib.sha1(script).hexdigest(), "SHA"))
path.write_text("\n".join(lines) + "\n")
