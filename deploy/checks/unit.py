"""The unit is sound and strict, and a node that `torc setup` has configured does what the unit expects.

systemd itself does not run here. The node gets the unit's command, account, folders and socket, under strace.
"""

import os
import re
import signal
import socket

from harness import HERE, PATIENCE_SECONDS, artifact, attempt, expect, expect_equal, run, start
from scratch_root import ScratchRoot

UNIT = "/usr/lib/systemd/system/torc.service"

system = ScratchRoot()
system.install(artifact("*.deb"))
verdict = attempt(*system.command("systemd-analyze", "verify", UNIT))
expect("systemd-analyze verify finds nothing", verdict.returncode == 0 and "torc" not in verdict.stderr, verdict.stderr)
# The threshold is in tenths.
exposure = system.run("systemd-analyze", "security", "--offline=true", "--threshold=20", UNIT).splitlines()[-1]
print("   exposure", re.findall(r"\d+\.\d", exposure)[0])

unit = dict(re.findall(r"(?m)^(\w+)=(.*)$", (system / UNIT).read_text()))
system.run("torc", "setup", "--host", "127.0.0.1", "--new-token", "--no-start")
expect("torc setup uses the package's unit", not (system / "/etc/systemd/system/torc.service").exists())

# As by StateDirectory and ProtectSystem=strict.
state = f"/var/lib/{unit['StateDirectory']}"
system.run("install", "-d", "-o", unit["User"], "-g", unit["Group"], "-m", unit["StateDirectoryMode"], state)
run("mount", "--bind", system / state, system / state)
run("mount", "-o", "remount,bind,ro", system.path)

notifications = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notifications.bind("\0notify")
notifications.settimeout(PATIENCE_SECONDS)
account = ["setpriv", "--reuid", unit["User"], "--regid", unit["Group"], "--clear-groups", "--no-new-privs"]
command = system.command("NOTIFY_SOCKET=@notify", *account, *unit["ExecStart"].split())
node = start("node", "strace", "--daemonize=pgroup", "--follow-forks", "--output", "calls", *command)

told: list[str] = []
while "READY=1" not in told:
    told += notifications.recv(4096).decode().splitlines()
socket.create_connection(("127.0.0.1", 7002)).close()
print("   READY=1 comes, and the ports are open then")
while not any(line.startswith("STATUS=ready") for line in told):
    told += notifications.recv(4096).decode().splitlines()
print("   STATUS= says that it is ready")

system.run("torc", "put", "default", "cart", "bread")
expect_equal("root is served at the admin socket", system.run("torc", "get", "default", "cart"), "bread")
os.kill(node.pid, signal.SIGTERM)
expect_equal("SIGTERM stops it in time", node.wait(int(unit["TimeoutStopSec"])), 0)


def calls_of(group: str) -> set[str]:
    words = re.findall(r"(?m)^ +([@\w-]+)$", run("systemd-analyze", "syscall-filter", group))
    return set().union(*(calls_of(word) if word.startswith("@") else {word} for word in words))


trace = (HERE / "calls").read_text().split(f'execve("{unit["ExecStart"].split()[0]}"')[1]
calls = set(re.findall(r"(?m)^\d+ +(\w+)\(", trace))
expect("strace has seen it work", {"fdatasync", "bind"} <= calls, calls)
expect_equal("the filter permits all its system calls", calls - calls_of(unit["SystemCallFilter"]), set())
families = set(re.findall(r"socket(?:pair)?\((AF_\w+)", trace))
expect_equal("and all its kinds of sockets", families - set(unit["RestrictAddressFamilies"].split()), set())
