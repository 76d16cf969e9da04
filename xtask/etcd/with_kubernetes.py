"""A real kube-apiserver and controller manager on a secured Torc, with a client certificate, while its nodes are killed
in turn: deployments, events that expire, an informer that must miss nothing, and paged lists.
Usage: with_kubernetes.py OBJECTS"""

import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import urlencode

from cluster import eventually
from kubernetes import ApiServer, flags_for, secured_torc

EVENT_SECONDS = 20
WRITERS = 24
COUNTED = "/api/v1/namespaces/counted/configmaps"
LISTED = "/api/v1/namespaces/listed/secrets"


class Informer(threading.Thread):
    """Watches from one list on, and resumes where it was. It notes each value that it sees of each object."""

    def __init__(self, api: ApiServer, path: str) -> None:
        super().__init__(daemon=True)
        self.api, self.path, self.version = api, path, api.do("GET", path)["metadata"]["resourceVersion"]
        self.seen: dict[str, list[str]] = {}
        self.failure: Any = None
        self.is_done = False
        self.start()

    def run(self) -> None:
        while not (self.failure or self.is_done):
            connection = self.api.connect()
            query = urlencode({"watch": 1, "resourceVersion": self.version, "timeoutSeconds": 30})
            connection.request("GET", f"{self.path}?{query}", headers=self.api.headers("GET"))
            for line in connection.getresponse():
                event = json.loads(line)
                if event["type"] == "ERROR":
                    self.failure = event
                    break
                metadata = event["object"]["metadata"]
                self.version = metadata["resourceVersion"]
                value = "gone" if event["type"] == "DELETED" else event["object"]["data"].get("count")
                self.seen.setdefault(metadata["name"], []).append(value)


def count_up(api: ApiServer, name: str, stop: threading.Event) -> list[str]:
    """Creates an object, changes it until told to stop, and deletes it. Returns what an informer must see of it."""
    path, values = COUNTED, ["0"]
    api.do("POST", path, {"metadata": {"name": name}, "data": {"count": "0"}})
    while not stop.wait(0.05):
        values.append(str(len(values)))
        api.do("PATCH", f"{path}/{name}", {"data": {"count": values[-1]}})
    api.do("DELETE", f"{path}/{name}")
    return [*values, "gone"]


def check_deployment(api: ApiServer, replicas: int) -> None:
    path = "/apis/apps/v1/namespaces/default/deployments"
    if replicas == 3:
        labels = {"app": "web"}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "web"}]}}
        spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
        api.do("POST", path, {"metadata": {"name": "web"}, "spec": spec})
    api.do("PATCH", f"{path}/web", {"spec": {"replicas": replicas}})
    pods = "/api/v1/namespaces/default/pods"
    eventually(f"there are {replicas} pods", lambda: len(api.do("GET", pods)["items"]) == replicas, 120)


def check_list(api: ApiServer, objects: int) -> None:
    began, names = time.monotonic(), []
    for page in api.pages(LISTED):
        names += [item["metadata"]["name"] for item in page["items"] if item["metadata"]["name"].startswith("m")]
    assert names == [f"m{number:07}" for number in range(objects)], f"the list has {len(names)} of {objects} objects"
    print(f"listed {objects} objects in {time.monotonic() - began:.1f} s")


def main() -> None:
    objects, torc = int(sys.argv[1]), secured_torc()
    # With the default times, no compaction and no expiry would fall into the run.
    api = ApiServer(*flags_for(torc), "--etcd-compaction-interval=60s", f"--event-ttl={EVENT_SECONDS}s")
    manager = api.start_manager()
    for name in "counted", "listed":
        api.do("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    check_deployment(api, 3)
    with ThreadPoolExecutor(WRITERS) as pool:
        bodies = ({"metadata": {"name": f"m{number:07}"}, "data": {"text": "x" * 200}} for number in range(objects))
        for _ in pool.map(lambda body: api.do("POST", LISTED, body) and None, bodies):
            pass
        informer, stop = Informer(api, COUNTED), threading.Event()
        counters = {name: pool.submit(count_up, api, name, stop) for name in ["a", "b", "c"]}
        try:
            for index in range(3):
                listing = pool.submit(check_list, api, objects)
                torc.kill(index)
                check_deployment(api, 4 + index)
                listing.result()
        finally:
            stop.set()
    expected = {name: counter.result() for name, counter in counters.items()}
    eventually(
        "the informer has seen all",
        lambda: informer.failure or all("gone" in informer.seen.get(name, []) for name in expected),
    )
    informer.is_done = True
    assert not informer.failure, informer.failure
    assert {name: informer.seen[name] for name in expected} == expected, "the informer has missed an event"
    print(f"the informer has seen all {sum(map(len, expected.values()))} events")

    events = "/api/v1/namespaces/default/events"
    api.do("POST", events, {"metadata": {"name": "short"}, "involvedObject": {"namespace": "default"}})
    assert api.ask("GET", f"{events}/short")[0] == 200
    eventually("the event has expired", lambda: api.ask("GET", f"{events}/short")[0] == 404, 3 * EVENT_SECONDS)
    assert manager.poll() is None, "the controller manager has lost its lease"


main()
