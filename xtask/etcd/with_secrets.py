"""kube-apiserver in its default settings, with many large secrets on nodes of 1 GiB. It fills its cache of them anew
while each node is killed in turn.
Usage: with_secrets.py MEGABYTES"""

import base64
import os
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import Torc, eventually
from kubernetes import ApiServer, flags_for, secured_torc

SECRET_BYTES = 100_000
SECRETS = "/api/v1/namespaces/default/secrets"
ONLY_METADATA = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
MEMORY_MIB_MAX = 1_024 + 150


def create(api: ApiServer, number: int) -> None:
    data = {"key": base64.b64encode(os.urandom(SECRET_BYTES)).decode()}
    api.do("POST", SECRETS, {"metadata": {"name": f"s{number:06}"}, "data": data})


def cached_names(api: ApiServer) -> list[str]:
    """Nothing while the cache is being filled: the API server then refuses the list."""
    status, answer = api.ask("GET", f"{SECRETS}?resourceVersion=0", accept=ONLY_METADATA)
    return [item["metadata"]["name"] for item in answer["items"]] if status == 200 else []


def peak_mib(torc: Torc) -> int:
    texts = [Path(f"/proc/{node['pid']}/status").read_text() for node in torc.nodes()]
    return max(int(kib) for text in texts for kib in re.findall(r"VmHWM:\s*(\d+)", text)) // 1_024


def main() -> None:
    count, torc = int(sys.argv[1]) * 1_000_000 // SECRET_BYTES, secured_torc(memory_max="1GiB")
    api = ApiServer(*flags_for(torc))
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: create(api, number), range(count)))
    peaks = []
    for index in range(3):
        api.stop()
        began = time.monotonic()
        api.start(*flags_for(torc))
        eventually("the API server listens", lambda: api.ask("GET", "/livez"), 120)
        peaks.append(peak_mib(torc))
        torc.kill(index)
        api.await_ready()
        create(api, count + index)
        names = [f"s{number:06}" for number in range(count + index + 1)]
        eventually("the cache has all secrets", lambda names=names: cached_names(api) == names, 300)
        print(f"the cache has {len(names)} secrets, {time.monotonic() - began:.0f} s after the API server's start")
    peak = max(*peaks, peak_mib(torc))
    print(f"a node has taken up to {peak} MiB")
    assert peak <= MEMORY_MIB_MAX


main()
