"""Patroni runs two PostgreSQL servers. It keeps its primary while Torc's nodes are killed in turn, and fails over when
that is killed. It speaks only to the JSON gateway."""

import ctypes
import json
import os
import shutil
import signal
import sys
import tempfile
import urllib.request
from pathlib import Path
from typing import Any

import psycopg2

from cluster import Torc, eventually, free_ports, start

# PostgreSQL refuses to run as root. Another account may not reach Python, so root only takes another's name.
UNPRIVILEGED = ["unshare", "--map-user=nobody", "--map-group=nogroup"] if os.getuid() == 0 else []
PROGRAMS = max(Path("/usr/lib/postgresql").glob("*/bin"))
PR_SET_CHILD_SUBREAPER = 36


class Member:
    def __init__(self, name: str, folder: Path, torc: Torc) -> None:
        self.port = free_ports(2)
        self.data = folder / name
        password = {"password": "test"}
        config = {
            "scope": "shop",
            "name": name,
            "etcd3": {"hosts": torc.endpoints},
            "restapi": {"listen": f"127.0.0.1:{self.port + 1}", "connect_address": f"127.0.0.1:{self.port + 1}"},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 8}},
            "postgresql": {
                "listen": f"127.0.0.1:{self.port}",
                "connect_address": f"127.0.0.1:{self.port}",
                "data_dir": str(self.data),
                "bin_dir": str(PROGRAMS),
                "pgpass": str(folder / f"{name}.pgpass"),
                "parameters": {"unix_socket_directories": str(folder)},
                "pg_hba": ["host all all 127.0.0.0/8 md5", "host replication all 127.0.0.0/8 md5"],
                "authentication": {
                    "superuser": {"username": "postgres"} | password,
                    "replication": {"username": "replicator"} | password,
                },
            },
        }
        (folder / f"{name}.yml").write_text(json.dumps(config))
        self.process = start(name, *UNPRIVILEGED, sys.executable, "-m", "patroni", f"{name}.yml", cwd=folder)

    def state(self) -> Any:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port + 1}/patroni", timeout=5) as response:
            return json.load(response)

    def ask(self, statement: str) -> Any:
        """The first value of the result; None while the server is not ready for it."""
        try:
            connection = psycopg2.connect(host="127.0.0.1", port=self.port, user="postgres", password="test")
            connection.autocommit = True
            cursor = connection.cursor()
            cursor.execute(statement)
            return cursor.fetchone()[0]
        except psycopg2.Error:
            return None

    def postmaster(self) -> int:
        return int((self.data / "postmaster.pid").read_text().split()[0])

    def kill(self) -> None:
        postmaster = self.postmaster()
        self.process.kill()
        os.kill(postmaster, signal.SIGQUIT)

    def stop(self) -> None:
        postmaster = self.postmaster()
        self.process.terminate()
        eventually("PostgreSQL ends", lambda: os.waitpid(postmaster, os.WNOHANG)[0])
        self.process.wait(60)


def adopt_orphans() -> None:
    """Patroni starts PostgreSQL as an orphan, and ends only once that is reaped. Neither `cargo xtask ci` nor the first
    process of every container reaps orphans, so this program does."""
    assert ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0


def main(folder: Path) -> None:
    adopt_orphans()
    torc = Torc()
    first = Member("first", folder, torc)
    eventually("the first leads", lambda: first.ask("select not pg_is_in_recovery()"), 120)
    second = Member("second", folder, torc)
    assert first.ask("create table orders (id int); insert into orders values (1) returning id") == 1
    eventually("the second has the row", lambda: second.ask("select count(*) from orders") == 1, 120)
    for index in range(3):
        torc.kill(index)
        assert first.ask(f"insert into orders values ({index + 2}) returning id"), "the primary was demoted"
    assert (first.state()["role"], first.state()["timeline"]) == ("primary", 1)
    eventually("the second has all rows", lambda: second.ask("select count(*) from orders") == 4)
    first.kill()
    eventually("the second takes over", lambda: second.ask("insert into orders values (5) returning id"), 90)
    assert second.ask("select count(*) from orders") == 5
    second.stop()


scratch = Path(tempfile.mkdtemp(prefix="torc-patroni-"))
try:
    main(scratch)
finally:
    shutil.rmtree(scratch, ignore_errors=True)
