"""Upgrades of the Helm chart go by `may-stop`, also those from the previous release.

The folder `previous` has that release's chart and program. The second argument is the version of Kubernetes.
"""

import itertools
import re
import sys
import time

from harness import HERE, attempt, eventually, expect, expect_equal, run
from releases import CHART, HELM, IMAGE, OBJECTS, Releases

OLD_CHART = HERE / "previous/deploy/helm/torc"
OLD_NAME = "localhost/torc:" + re.findall(r"(?m)^appVersion: (.*)", (OLD_CHART / "Chart.yaml").read_text())[0]
OLD_VALUES = [f"--set=image={OLD_NAME}", "--set=config.partitions=16"]
UPGRADE = [*HELM, "upgrade", "torc", CHART, "--reuse-values"]
WAIT = ["--wait", "--timeout=240s"]
MIN_READY_SECONDS = 10


def uids(*pods: str) -> list[str]:
    return [releases.api.ask("GET", f"{OBJECTS}/pods/{pod}")["metadata"]["uid"] for pod in pods]


def await_event(release: str, *parts: str) -> None:
    def is_told() -> bool:
        lines = run("kubectl", "events", f"--for=statefulset/{release}").splitlines()
        return any(all(part in line for part in parts) for line in lines)

    eventually(f"an event says: {' … '.join(parts)}", is_told)


def expect_untouched(what: str, pods: dict[str, str]) -> None:
    """Leaves a rollout the time to make a mistake."""
    time.sleep(MIN_READY_SECONDS * 1.5)
    found = [releases.api.ask("GET", f"{OBJECTS}/pods/{pod}")["metadata"] for pod in pods]
    expect_equal(what, {pod["name"]: pod["uid"] for pod in found if "deletionTimestamp" not in pod}, pods)


def snapshot(*pods: str) -> dict[str, str]:
    return dict(zip(pods, uids(*pods), strict=True))


def check_from_the_previous_release() -> None:
    run(*HELM, "install", "torc", OLD_CHART, *OLD_VALUES)
    releases.await_nodes("torc", 3)
    releases.torc("torc-0", "put", "default", "cart", "bread")
    before = uids("torc-0", "torc-1", "torc-2")
    run(*UPGRADE, *WAIT)
    expect_equal("the new chart with the old values restarts nothing", uids("torc-0", "torc-1", "torc-2"), before)
    run(*HELM, "rollback", "torc", "1", *WAIT)

    others = snapshot("torc-1", "torc-2")
    kubelet.held.add("torc-0")
    eventually("torc-0 is down", lambda: not releases.has_current_pods("torc", 3))
    run(*UPGRADE, IMAGE, "--set=upgradeHold=true")
    await_event("torc", "waiting: torc-0 is not running")
    expect_untouched("while a node is down, an upgrade stops no other", others)

    kubelet.resize("data-torc-0", "200m")
    kubelet.held.clear()
    await_event("torc", "may-stop says", "wait for torc-0")
    expect_untouched("nor does it while all are ready, but one disk is full", others)

    kubelet.resize("data-torc-0", "4g")
    run("kubectl", "rollout", "status", "deployment/torc-rollout", "--timeout=240s")
    expect("it then finishes by itself", releases.has_current_pods("torc", 3))
    expect_equal("only one node was down at a time", kubelet.down_max, 1)
    status = releases.torc("torc-0", "cluster", "status")
    expect("the chart's value holds the upgrade", "The upgrade is held since" in status, status)


def check_a_broken_configuration() -> None:
    others = snapshot("torc-0", "torc-1")
    run(*UPGRADE, "--set=config.slow_ms=soon")
    await_event("torc", "waiting: torc-2 is not running")
    expect_untouched("a broken configuration costs one node", others)
    ended = attempt(*UPGRADE, "--wait", "--timeout=10s")
    expect("and fails helm's --wait", ended.returncode != 0 and "torc-rollout" in ended.stderr, ended.stderr)
    run(*UPGRADE, "--set=config.slow_ms=2000", *WAIT)
    expect("another upgrade mends it, and --wait waits for all pods", releases.has_current_pods("torc", 3))


def check_rollback_and_restart() -> None:
    def expect_all_replaced(what: str, before: list[str]) -> None:
        after = uids("torc-2", "torc-1", "torc-0")
        expect(f"{what} replaces all pods", not set(after) & set(before))
        pairs = itertools.pairwise(zip(before, after, strict=True))
        rests = [kubelet.stopped_at[stopped] - kubelet.ready_at[started] for (_, started), (stopped, _) in pairs]
        expect("each has been ready for ten seconds when the next one stops", min(rests) >= MIN_READY_SECONDS, rests)

    before = uids("torc-2", "torc-1", "torc-0")
    run(*HELM, "rollback", "torc", "4", *WAIT)
    expect_all_replaced("helm rollback", before)
    before = uids("torc-2", "torc-1", "torc-0")
    run("kubectl", "rollout", "restart", "statefulset/torc")
    releases.await_nodes("torc", 3)
    expect_all_replaced("kubectl rollout restart", before)
    expect_equal("never was more than one node down", kubelet.down_max, 1)
    expect_equal("the value has survived", releases.torc("torc-2", "get", "default", "cart"), "bread")

    run(*HELM, "rollback", "torc", "1")
    image = "--output=jsonpath={.spec.containers[0].image}"
    eventually("a rollback reaches the previous chart", lambda: run("kubectl", "get", "pod/torc-2", image) == OLD_NAME)
    releases.await_nodes("torc", 3)
    expect_equal("the previous release serves again", releases.torc("torc-2", "get", "default", "cart"), "bread")
    releases.uninstall("torc")


def check_one_node_without_a_release() -> None:
    for chart, values in [(OLD_CHART, []), (CHART, [IMAGE])]:
        manifests = run("helm", "template", "one", chart, *OLD_VALUES, "--set=replicas=1", *values)
        run("kubectl", "apply", "--filename=-", input=manifests)
        releases.await_nodes("one", 1)
    await_event("one", "replacing one-0, although")


releases = Releases()
kubelet = releases.kubelet
version = releases.api.ask("GET", "/version")
expect_equal(f"Kubernetes is {sys.argv[2]}", f"{version['major']}.{version['minor']}", sys.argv[2])
kubelet.images[OLD_NAME] = releases.image.with_program(HERE / "previous/torc")
check_from_the_previous_release()
check_a_broken_configuration()
check_rollback_and_restart()
check_one_node_without_a_release()
