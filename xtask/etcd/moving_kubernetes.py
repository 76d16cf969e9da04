"""A Kubernetes moves from etcd to Torc and back, by snapshots. An informer follows it all the way."""

import http.client
import json
import subprocess
import threading
import time
from typing import Any
from urllib.parse import urlencode

from cluster import Gateway, eventually, free_ports, run, start
from kubernetes import ApiServer, flags_for, secured_torc

MAPS = "/api/v1/namespaces/default/configmaps"
EVENTS = "/api/v1/namespaces/default/events"
NAMES = [f"m{number}" for number in range(200)]


class Informer(threading.Thread):
    """Like Kubernetes's own: it resumes its watch, and lists again if that is too old. It notes each change."""

    def __init__(self, api: ApiServer) -> None:
        super().__init__(daemon=True)
        self.api, self.version = api, ""
        self.seen: dict[str, list[tuple[str, str]]] = {}
        self.start()

    def note(self, name: str, version: str, value: str) -> None:
        changes = self.seen.setdefault(name, [])
        if changes[-1:] != [(version, value)]:
            changes.append((version, value))

    def follow(self) -> None:
        if not self.version:
            listed = self.api.do("GET", MAPS)
            for item in listed["items"]:
                self.note(item["metadata"]["name"], item["metadata"]["resourceVersion"], item["data"]["value"])
            self.version = listed["metadata"]["resourceVersion"]
        connection = self.api.connect()
        query = urlencode({"watch": 1, "resourceVersion": self.version})
        connection.request("GET", f"{MAPS}?{query}", headers=self.api.headers("GET"))
        response = connection.getresponse()
        for line in response if response.status == 200 else []:
            event = json.loads(line)
            if event["type"] == "ERROR":
                self.version = ""
                return
            item = event["object"]
            self.version = item["metadata"]["resourceVersion"]
            value = "gone" if event["type"] == "DELETED" else item["data"]["value"]
            self.note(item["metadata"]["name"], self.version, value)

    def run(self) -> None:
        while True:
            try:
                self.follow()
            except (OSError, http.client.HTTPException, AssertionError):
                time.sleep(0.2)

    def values(self, name: str) -> list[str]:
        return [value for _, value in self.seen.get(name, [])]


class Etcd:
    def __init__(self) -> None:
        port = free_ports(2)
        self.address, self.peer = f"127.0.0.1:{port}", f"http://127.0.0.1:{port + 1}"
        self.member = ["--name=one", f"--initial-cluster=one={self.peer}", f"--initial-advertise-peer-urls={self.peer}"]

    def start(self, folder: str) -> subprocess.Popen[bytes]:
        urls = [f"--{kind}-client-urls=http://{self.address}" for kind in ["listen", "advertise"]]
        process = start("etcd", "etcd", *self.member, *urls, f"--listen-peer-urls={self.peer}", f"--data-dir={folder}")
        eventually("etcd serves", lambda: Gateway(self.address).post("kv/range", {"key": "YQ=="})[0] == 200)
        return process


def stored(*flags: str) -> tuple[list[Any], list[str]]:
    """All keys with their revisions, versions and leases, and all leases."""
    kvs = json.loads(run("etcdctl", *flags, "get", "", "--from-key", "-w", "json"))["kvs"]
    return kvs, sorted(run("etcdctl", *flags, "lease", "list").split())


def work(api: ApiServer, informer: Informer, stage: str, expected: dict[str, list[str]]) -> None:
    """Creates, changes and deletes objects, and waits until the informer has seen that."""
    api.do("POST", MAPS, {"metadata": {"name": stage}, "data": {"value": stage}})
    api.do("POST", EVENTS, {"metadata": {"name": stage}, "involvedObject": {"namespace": "default"}})
    eventually("the informer has found the store", lambda: informer.values(stage))
    for name in NAMES:
        for value in f"{stage}1", f"{stage}2":
            body = {"metadata": {"name": name}, "data": {"value": value, "filler": "x" * 20 * len(expected)}}
            if name in expected:
                # The informer's version must still be the object's, or the API server reports a conflict.
                body["metadata"]["resourceVersion"] = informer.seen[name][-1][0]
            api.do(*(("PUT", f"{MAPS}/{name}") if name in expected else ("POST", MAPS)), body)
            expected.setdefault(name, []).append(value)
            eventually(f"the informer sees {name}", lambda it=name: informer.values(it) == expected[it], pause=0.002)
    api.do("DELETE", f"{MAPS}/{stage}")
    expected[stage] = [stage, "gone"]
    eventually("the informer has seen all", lambda: {name: informer.values(name) for name in informer.seen} == expected)


def main() -> None:
    etcd, torc, expected = Etcd(), secured_torc(), {}
    at_etcd = [f"--endpoints={etcd.address}"]
    at_torc = [f"--endpoints=https://{torc.endpoints[0]}", "--cacert=torc-ca.crt"]
    at_torc += ["--cert=apiserver.crt", "--key=apiserver.key"]
    process = etcd.start("first")
    api = ApiServer(f"--etcd-servers=http://{etcd.address}")
    informer = Informer(api)
    work(api, informer, "before", expected)

    api.stop()
    run("etcdctl", *at_etcd, "snapshot", "save", "etcd.db")
    torc.order("load", "etcd", "etcd.db")
    assert stored(*at_torc) == stored(*at_etcd), "Torc differs from the snapshot's etcd"
    process.kill()
    api.start(*flags_for(torc))
    api.await_ready()
    work(api, informer, "torc", expected)

    api.stop()
    run("etcdctl", *at_torc, "snapshot", "save", "torc.db")
    print(run("etcdutl", "snapshot", "status", "torc.db"), end="")
    run("etcdutl", "snapshot", "restore", "torc.db", "--data-dir=second", *etcd.member)
    etcd.start("second")
    assert stored(*at_etcd) == stored(*at_torc), "the restored etcd differs from Torc"
    api.start(f"--etcd-servers=http://{etcd.address}")
    api.await_ready()
    work(api, informer, "after", expected)
    run("etcdctl", *at_etcd, "defrag")

    for name, changes in informer.seen.items():
        versions = [int(version) for version, _ in changes]
        assert versions == sorted(set(versions)), f"the versions of {name} are {versions}"
    print(f"the informer has seen all {sum(map(len, expected.values()))} changes")


main()
