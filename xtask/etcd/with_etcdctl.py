"""etcdctl's everyday commands, and its recipes for locks and elections while their node is killed. Its leases
must outlast a follower that is cut off."""

import http.client
import json
import os
import subprocess
import time

from cluster import Torc, eventually, run, start

torc = Torc("--allow-faults")
os.environ["ETCDCTL_ENDPOINTS"] = ",".join(torc.endpoints)


def etcdctl(words: str, text: str = "") -> list[str]:
    return run("etcdctl", *words.split(), text=text).split()


def begin(name: str, words: str) -> subprocess.Popen[bytes]:
    return start(name, "etcdctl", *words.split())


def said(name: str) -> list[str]:
    with open(f"{name}.log") as log:
        return [word for line in log if not line.startswith("{") for word in line.split()]


etcdctl("endpoint status")
assert etcdctl("put /app/a 1") == ["OK"]
begin("watch", "watch --prefix /app/ --prev-kv --rev 2")
etcdctl("put /app/b 2")
assert etcdctl("put /app/a 3 --prev-kv") == ["OK", "/app/a", "1"]
assert etcdctl("get --prefix /app/") == ["/app/a", "3", "/app/b", "2"]
assert etcdctl("get /app/a --rev 2 --print-value-only --consistency s") == ["1"]
assert etcdctl("get --prefix /app/ --keys-only --sort-by MODIFY --order DESCEND --limit 1") == ["/app/a"]
txn = 'value("/app/b") = "2"\n\nput /app/b 4\n\nget /app/b\n\n'
assert [etcdctl("txn", txn)[0] for _ in range(2)] == ["SUCCESS", "FAILURE"]
assert etcdctl("del --prefix /app/") == ["2"]
events = "PUT /app/a 1 PUT /app/b 2 PUT /app/a 1 /app/a 3 PUT /app/b 2 /app/b 4 "
events += "DELETE /app/a 3 /app/a DELETE /app/b 4 /app/b"
eventually("the watch has all events", lambda: said("watch") == events.split())
assert etcdctl("compaction 5") == ["compacted", "revision", "5"]
old = subprocess.run(["etcdctl", "get", "/app/a", "--rev", "2"], capture_output=True, text=True, check=False)
assert "required revision has been compacted" in old.stderr

lease = etcdctl("lease grant 10")[1]
etcdctl(f"put /leased here --lease {lease}")
assert lease in etcdctl("lease list") and "keys([/leased])" in etcdctl(f"lease timetolive --keys {lease}")
assert "keepalived" in etcdctl(f"lease keep-alive --once {lease}")
eventually("the leased key is gone", lambda: not etcdctl("get /leased"))

members = json.loads(run("etcdctl", "member", "list", "-w", "json"))["members"]
assert sorted(member["clientURLs"][0] for member in members) == [f"http://{it}" for it in torc.endpoints]
status = json.loads(run("etcdctl", "endpoint", "status", "--cluster", "-w", "json"))
assert sum(it["Status"]["leader"] == it["Status"]["header"]["member_id"] for it in status) == 1
for words in "endpoint health", "alarm list", "defrag", "endpoint status -w table":
    etcdctl(words)


def inject(index: int, faults: dict[str, list[str]]) -> None:
    connection = http.client.HTTPConnection(torc.nodes()[index]["http"], timeout=30)
    connection.request("POST", "/v1/faults", json.dumps(faults))
    assert connection.getresponse().status == 200


leads = {it["Endpoint"]: it["Status"]["leader"] == it["Status"]["header"]["member_id"] for it in status}
alone = next(index for index, address in enumerate(torc.endpoints) if not leads[f"http://{address}"])
leases, renewers = [], []
for _ in range(30):
    leases.append(etcdctl("lease grant 10")[1])
    renewers.append(begin("renewals", f"lease keep-alive {leases[-1]}"))
# etcdctl gives up after 3 s without a first answer, which is sooner than a node can tell that it is cut off.
eventually("each lease has been renewed", lambda: set(leases) <= set(said("renewals")))
inject(alone, {"cut": [f"n{index + 1}" for index in range(3) if index != alone]})
time.sleep(25)
inject(alone, {})
torc.order("cluster", "wait")
ended = set(leases) - set(etcdctl("lease list"))
assert not ended, f"{len(ended)} of {len(leases)} leases have ended while a follower was cut off"
for renewer in renewers:
    renewer.terminate()

first = begin("first", "elect boss ana")
eventually("the first candidate leads", lambda: "ana" in said("first"))
begin("second", "elect boss ben")
holder = begin("holder", "lock door")
eventually("the lock is held", lambda: said("holder"))
begin("waiter", "lock door")
for index in range(3):
    torc.kill(index)
assert not said("second") and not said("waiter"), "an election or a lock was won twice"
first.terminate()
holder.terminate()
eventually("the second candidate leads", lambda: "ben" in said("second"))
eventually("the waiter has the lock", lambda: said("waiter"))
