"""Unmodified servers lose no session and no endpoint to replica autoscaling.

The bound of each step is the number of endpoints that Kubernetes would keep without Springtide.
"""

import subprocess
import sys
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from itertools import product
from pathlib import Path

import pytest

from springtide.replicas.model.member import TARGET_LABEL
from tests.e2e.support.replicas.autoscaling import EXPECTED, HPAS, condition, metric_value
from tests.e2e.support.serving.cluster import ServingCluster, serving_cluster, skip_reason
from tests.e2e.support.serving.manifests import (
    CLIENTS_FOR_PODS,
    SIDECAR,
    UNAVAILABLE_TIMEOUT_S,
    Protection,
)
from tests.e2e.support.serving.servers import HAPROXY, LLAMA_SERVER, SLOTS, completion
from tests.e2e.support.serving.workload import WAIT_S, ServingWorkload, serving_workload
from tests.support.harness.polling import consistently, eventually
from tests.support.releases import PREVIOUS

pytestmark = [pytest.mark.linux, pytest.mark.timeout(900)]

# Most scenarios do not depend on the server, so they run only with HAProxy.
WITH_LLAMA = pytest.param(LLAMA_SERVER, id="llama", marks=pytest.mark.soak)
WITH_HAPROXY = pytest.param(HAPROXY, id="haproxy")
# Of three pods, a StatefulSet deletes one before it has a replacement. A Deployment surges first.
ENDPOINTS_IN_UPDATE = {"StatefulSet": 2, "Deployment": 3}
# No result may depend on the pods' random names. Members are sorted by name, and pods whose
# member has not registered yet by its hash.
SORT_KEYS = {"name": str, "hash": lambda pod: zlib.crc32(pod.encode())}
ORDERS = frozenset(product(SORT_KEYS, (True, False)))
# With these bounds, chance misses one of the orders less than once in 10,000 runs.
UPDATES_MAX, CRASHES_MAX = 8, 24

both_kinds = pytest.mark.parametrize("kind", ["StatefulSet", "Deployment"])
deployment = pytest.mark.parametrize("kind", ["Deployment"])
stateful_set = pytest.mark.parametrize("kind", ["StatefulSet"])


@pytest.fixture(scope="module", params=[WITH_HAPROXY])
def cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[ServingCluster]:
    if reason := skip_reason(request.param):
        pytest.skip(reason)
    with serving_cluster(request.param, tmp_path_factory.mktemp("serving")) as running:
        yield running


@pytest.fixture
def workload(cluster: ServingCluster, kind: str) -> Iterator[ServingWorkload]:
    with serving_workload(cluster, kind) as created:
        yield created


@contextmanager
def step(workload: ServingWorkload, name: str, *, endpoints_min: int) -> Iterator[None]:
    """Assert that the clients notice nothing of what the block does."""
    try:
        with workload.clients.counting() as tally:
            yield
    finally:
        # The report of a failure shows this, also if the block timed out.
        sys.stdout.write(f"{name}: {tally}\n")
    assert tally.cut == [], name
    assert tally.attempts_without_endpoint == 0, name
    assert tally.endpoints_min >= endpoints_min, name


def orders_of(old: str, new: str) -> set[tuple[str, bool]]:
    """Return for each sort key whether the new pod comes first."""
    return {(name, key(new) < key(old)) for name, key in SORT_KEYS.items()}


def wait_for_desired_count(workload: ServingWorkload, count: int) -> None:
    """Wait until the members have decided on a count, and the HPA can read it."""
    read = partial(metric_value, workload.plane, EXPECTED, workload.name)
    eventually(read, lambda value: value == str(count), timeout_s=WAIT_S)


def start(workload: ServingWorkload, replicas: int) -> set[str]:
    pods = workload.start(replicas)
    wait_for_desired_count(workload, replicas)
    return pods


def wait_until_registered(workload: ServingWorkload, pod: str) -> None:
    eventually(lambda: set(workload.pods(TARGET_LABEL)), lambda members: pod in members)


def assert_serving_beyond_timeout(workload: ServingWorkload, pods: set[str]) -> None:
    for_s = UNAVAILABLE_TIMEOUT_S + 5
    consistently(workload.endpoints.ready, lambda ready: ready == pods, for_s=for_s)


@both_kinds
def test_adoption_keeps_two_of_three_endpoints_if_the_service_changes_last(workload) -> None:
    # Springtide cannot protect the sessions of pods that do not run it yet.
    workload.start(3, Protection.HOOK)

    with step(workload, "adoption", endpoints_min=2):
        workload.install_springtide(3)
        workload.wait_for_rollout()
        workload.select_members()
        wait_for_desired_count(workload, 3)
        eventually(lambda: len(workload.pods(f"{TARGET_LABEL}=1")), lambda count: count == 3)
        workload.wait_for_pods(3)


@both_kinds
@pytest.mark.parametrize("cluster", [WITH_LLAMA, WITH_HAPROXY], indirect=True)
def test_count_follows_the_load_up_and_down_without_a_cut(workload) -> None:
    start(workload, 1)

    with step(workload, "scale-up", endpoints_min=1):
        workload.clients.keep(CLIENTS_FOR_PODS[3])
        first, second, third = workload.wait_for_pods(3)

    with step(workload, "scale-down", endpoints_min=1):
        # Whichever pods are chosen, they have a session to wait for.
        holding = workload.clients.holding
        with holding(first, 1), holding(second, 1), holding(third, 1):
            workload.clients.keep(0)
            eventually(workload.endpoints.ready, lambda ready: len(ready) < 3, timeout_s=WAIT_S)
            deletions = partial(workload.cluster.pod_watch.deletions, f"{workload.name}-")
            consistently(deletions, lambda deleted: deleted == [], for_s=10)
        workload.clients.keep(CLIENTS_FOR_PODS[1])
        workload.wait_for_pods(1)


@deployment
@pytest.mark.parametrize("last_by", SORT_KEYS)
def test_scale_down_removes_the_idle_pods_and_keeps_the_busy_one(workload, last_by) -> None:
    busy = max(start(workload, 3), key=SORT_KEYS[last_by])

    with workload.clients.holding(busy, 2), step(workload, "scale-down", endpoints_min=1):
        workload.clients.keep(0)
        ready = eventually(workload.endpoints.ready, lambda pods: len(pods) < 3, timeout_s=WAIT_S)
        assert busy in ready
        assert workload.wait_for_pods(1) == {busy}


@both_kinds
def test_update_under_load_keeps_the_endpoints_and_a_scale_down_follows(workload, kind) -> None:
    start(workload, 3)

    with step(workload, "update", endpoints_min=ENDPOINTS_IN_UPDATE[kind]):
        workload.update()
        workload.wait_for_pods(3)

    with step(workload, "scale-down", endpoints_min=1):
        workload.clients.keep(CLIENTS_FOR_PODS[1])
        workload.wait_for_pods(1)


@deployment
def test_update_of_one_pod_keeps_an_endpoint_in_both_orders_of_names(workload) -> None:
    (old,) = start(workload, 1)
    orders = set()

    for _ in range(UPDATES_MAX):
        with step(workload, f"update of {old}", endpoints_min=1):
            workload.update()
            (new,) = workload.wait_for_pods(1)
        orders |= orders_of(old, new)
        if orders == ORDERS:
            return
        old = new
    pytest.fail(f"{UPDATES_MAX} updates never gave the orders {ORDERS - orders}")


@deployment
def test_only_pod_serves_through_a_crashing_release_in_both_orders_of_names(workload) -> None:
    (old,) = start(workload, 1)
    orders = set()

    for attempt in range(1, CRASHES_MAX + 1):
        with step(workload, f"crash and rollback beside {old}", endpoints_min=1):
            crashing = workload.release_crash()
            wait_until_registered(workload, crashing)
            if orders_of(old, crashing) - orders:
                assert_serving_beyond_timeout(workload, {old})
            workload.roll_back()
            assert workload.wait_for_pods(1) == {old}
        orders |= orders_of(old, crashing)
        if orders == ORDERS:
            return
        # If the old pod sorts near one end, hardly any name gives the other order.
        if attempt % 2 == 0:
            with step(workload, f"update of {old}", endpoints_min=1):
                workload.update()
                (old,) = workload.wait_for_pods(1)
    pytest.fail(f"{CRASHES_MAX} releases never gave the orders {ORDERS - orders}")


@deployment
def test_pod_rolled_back_while_its_sidecar_starts_ends_before_its_grace_period(workload) -> None:
    pods = workload.start(1)
    # Without cached bytecode, the sidecar starts as slowly as on a busy node.
    slow_start = {"name": SIDECAR, "env": [{"name": "PYTHONPYCACHEPREFIX", "value": "/empty"}]}

    with step(workload, "immediate rollback", endpoints_min=1):
        crashing = workload.release_crash(slow_start)
        # Once the kubelet has made this folder, it starts the containers even of a deleted pod.
        # Their hooks then fail and SIGTERM follows at once, which PID 1 loses without a handler.
        logs = workload.cluster.node.sandbox.path("/var/log/pods")
        eventually(lambda: list(logs.glob(f"*_{crashing}_*")), bool)
        workload.roll_back()
        eventually(lambda: set(workload.pods()), lambda remaining: remaining == pods)


@stateful_set
def test_other_pods_serve_through_a_crashing_release_and_its_rollback(workload) -> None:
    pods = start(workload, 3)

    with step(workload, "crash", endpoints_min=2):
        crashing = workload.release_crash()
        wait_until_registered(workload, crashing)
        assert_serving_beyond_timeout(workload, pods - {crashing})

    with step(workload, "rollback", endpoints_min=2):
        workload.roll_back()
        workload.wait_for_pods(3)


@both_kinds
def test_pod_added_by_hand_becomes_an_endpoint_while_nothing_is_scraped(workload) -> None:
    start(workload, 1)
    scaling_active = partial(condition, workload.plane, workload.name)
    eventually(scaling_active, lambda found: found.get("status") == "True")

    with step(workload, "count raised by hand", endpoints_min=1):
        workload.cluster.prometheus.drop_targets()
        eventually(scaling_active, lambda found: found["status"] == "False")
        workload.plane.patch(f"{HPAS}/{workload.name}", {"spec": {"minReplicas": 2}})
        pods = workload.wait_for_pods(2)
        consistently(workload.endpoints.ready, lambda ready: ready == pods, for_s=5)


@both_kinds
@pytest.mark.parametrize("cluster", [WITH_LLAMA], indirect=True)
def test_pod_busy_with_long_prompts_stays_an_endpoint_and_a_second_starts(workload) -> None:
    (busy,) = start(workload, 1)
    workload.clients.keep(0)
    # While it works on a batch of these, the server answers /health but not /metrics.
    long_prompt = partial(completion, prompt_tokens=2500)

    with (
        step(workload, "long prompts", endpoints_min=1),
        workload.clients.holding(busy, 2 * SLOTS, long_prompt),
    ):
        consistently(workload.endpoints.ready, lambda ready: busy in ready, for_s=40)
        ready = eventually(workload.endpoints.ready, lambda pods: len(pods) > 1, timeout_s=WAIT_S)
        assert busy in ready


def released_sidecar(cluster: ServingCluster, commit: str) -> dict:
    """Put the release's source on the node, and return the patch that makes the sidecar run it."""
    folder, box = f"/run/released-{commit}", cluster.node.sandbox
    archive = ["git", "archive", commit, "src"]
    box.write(f"{folder}/src.tar", subprocess.check_output(archive, cwd=Path(__file__).parents[3]))
    box.run("busybox", "tar", "-xf", f"{folder}/src.tar", "-C", folder)
    sidecar = {
        "name": SIDECAR,
        "env": [{"name": "PYTHONPATH", "value": f"{folder}/src"}],
        "volumeMounts": [{"name": "released", "mountPath": folder}],
    }
    volume = {"name": "released", "hostPath": {"path": folder}}
    return {"spec": {"template": {"spec": {"containers": [sidecar], "volumes": [volume]}}}}


@pytest.mark.soak
@both_kinds
def test_upgrade_in_the_middle_of_a_released_scale_down_cuts_no_session(workload):
    workload.extra_patch = released_sidecar(workload.cluster, PREVIOUS)
    first, second, third = start(workload, 3)
    workload.extra_patch = {}
    # The update of a StatefulSet takes its drained pods for available, so two must stay.
    workload.plane.patch(f"{HPAS}/{workload.name}", {"spec": {"minReplicas": 2}})
    workload.settings = {"replicas": {"min": 2, "max": 4}}

    with step(workload, "upgrade", endpoints_min=1):
        holding = workload.clients.holding
        with holding(first, 1), holding(second, 1), holding(third, 1):
            workload.clients.keep(CLIENTS_FOR_PODS[1])
            eventually(workload.endpoints.ready, lambda ready: len(ready) == 2, timeout_s=WAIT_S)
            workload.install_springtide(3)
            deletions = partial(workload.cluster.pod_watch.deletions, f"{workload.name}-")
            eventually(deletions, bool, timeout_s=WAIT_S)
        workload.wait_for_rollout()
        workload.wait_for_pods(2)
