"""Random commands of the text and the meta protocol get memcached's answers. CAS values differ, so each server is sent
its own. It leaves out what memcached has only since Debian's release."""

import os
import random
import re
import socket
import subprocess

from cluster import PATIENCE_S, kill_leader, until

COMMANDS = 10_000


class Server:
    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), PATIENCE_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def ask(self, command):
        self.socket.sendall(command.encode() + b"\r\nmn\r\n")
        answer = b""
        while not answer.endswith(b"MN\r\n"):
            answer += self.socket.recv(1 << 16) or b"closed MN\r\n"
        return answer.decode()

    def run(self, key, command):
        known = re.match(r"HD c(\d+)", self.ask(f"mg {key} c")) if "CAS" in command else None
        answer = self.ask(command.replace("CAS", known[1] if known else "1"))
        answer = re.sub(r"( c|VALUE \S+ \d+ \d+ )\d+", r"\1?", answer)
        # Seconds pass.
        return re.sub(r" t(\d+)", lambda found: f" t{round(int(found[1]), -3)}", answer)


def command(draw, key):
    def some(*words):
        return "".join(f" {word}" for word in draw.sample(words, draw.randint(0, min(4, len(words)))))

    # memcached pads a number that has become shorter.
    data, time, quiet = draw.choice(["1000", "1000", "text", ""]), draw.choice([0, 5000, 9000]), some("noreply")
    stored = f"{key} {draw.choice([0, 7, 2**32 - 1])} {draw.choice([time, time, -1])} {len(data)}"
    compare = draw.choice(["CAS", "CAS", 2**60])
    mode = f"M{draw.choice('SERAP')}"
    return draw.choice(
        [
            f"{draw.choice(['set', 'add', 'replace', 'append', 'prepend'])} {stored}{quiet}\r\n{data}",
            f"cas {stored} {compare}{quiet}\r\n{data}",
            f"{draw.choice(['get', 'gets', f'gat {time}', f'gats {time}'])} {key} none {key}",
            f"{draw.choice([f'delete {key}', f'touch {key} {time}', f'incr {key} 9', f'decr {key} 0'])}{quiet}",
            f"mg {key}{some('v', 'c', 'f', 'k', 'Oab', 'q', 's', 't', 'R7000')}",
            f"mg {key} {draw.choice('NT')}{time}{some('v', 'c', 'f', 'k', 'q', 's', 't')}",
            f"ms {key} {len(data)}{some(mode, f'T{time}', 'F9', 'k', 'Oab', 'q', f'C{compare}')}\r\n{data}",
            f"md {key}{some('I', f'C{compare}', 'k', 'Oab', 'q')}",
            f"ma {key}{some(f'N{time}', 'J1000', 'D2', f'C{compare}', 'v', 'k', 'Oab')}",
            f"mg {key} {draw.choice(['v v', 'Tx', '?'])}",
        ]
    )


with socket.socket() as probe:
    probe.bind(("127.0.0.1", 0))
    port = probe.getsockname()[1]
with subprocess.Popen(["memcached", "-l", "127.0.0.1", "-p", str(port), "-u", "nobody"]) as process:
    try:
        until(lambda: socket.socket().connect_ex(("127.0.0.1", port)) == 0)
        real, torc = Server(f"127.0.0.1:{port}"), Server(os.environ["MEMCACHED_ADDRESSES"].split()[0])
        draw, differences = random.Random(1), []
        for number in range(COMMANDS):
            if number == COMMANDS // 2:
                kill_leader()
            key = f"key{number // 20}"
            line = command(draw, key)
            expected, found = real.run(key, line), torc.run(key, line)
            if found != expected and not (found.startswith("CLIENT_ERROR") and expected.startswith("CLIENT_ERROR")):
                differences.append(f"{number}: {line!r}: found {found!r}, expected {expected!r}")
                assert len(differences) < 12, "\n".join(differences)
        assert not differences, "\n".join(differences)
    finally:
        process.kill()
