"""The installed autoscaler with the real kube-scheduler, our extender, Cluster API and Karpenter.

Every node has one L4, which two pods can share.
"""

import itertools
from dataclasses import dataclass

import pytest

from springtide.cli.main import run
from tests.e2e.support.autoscaler.addons import by_name, merge
from tests.e2e.support.autoscaler.cluster_api import CORE, create_group, running_cluster_api
from tests.e2e.support.autoscaler.cluster_autoscaler import (
    running_cluster_autoscaler,
    running_grpc_server,
)
from tests.e2e.support.autoscaler.karpenter import CLAIMS, POOLS, create_node_pool, start_karpenter
from tests.e2e.support.autoscaler.requests import ZONE, install_request_crd, zonal_kwok_flags
from tests.e2e.support.autoscaler.sandbox import WAIT_S, simulated_plugins
from tests.e2e.support.extender_process import shared_gpu_pod
from tests.e2e.support.intercepting_proxy import RequestMatcher, intercepting_proxy
from tests.e2e.support.objects import PODS, a_pod
from tests.support.builders import capacity
from tests.support.builders.node_groups import device_profile, node_group, node_groups
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.polling import consistently, eventually

pytestmark = pytest.mark.timeout(900)

L4 = {"pool": "l4"}
EXTERNAL = L4 | {"simulated-plugin": "l4"}
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
REPLICA_SETS = "/apis/apps/v1/namespaces/default/replicasets"
COUNTER = itertools.count()


@dataclass
class Provider:
    """Its flags, its API writes as (method, path), and the collection that must end up empty."""

    flags: list
    up: list
    down: list
    objects: str
    protection: str = ""
    needs_profile: bool = False


@pytest.fixture(scope="module")
def shared_sandbox(shared_sandbox):
    with simulated_plugins(shared_sandbox):
        yield shared_sandbox


@pytest.fixture(scope="module")
def plane(shared_sandbox):
    return shared_sandbox.plane


@pytest.fixture
def sandbox(sandbox, plane):
    yield sandbox
    plane.request("DELETE", REPLICA_SETS)


@pytest.fixture(scope="module")
def capi_plane(plane):
    with running_cluster_api(plane):
        yield plane


@pytest.fixture(scope="module")
def karpenter_plane(plane):
    start_karpenter(plane)
    return plane


def filename_flag(sandbox, *documents):
    return f"--filename={sandbox.write(f'{next(COUNTER)}.yaml', *documents)}"


def kwok_flags(sandbox, *groups, **group_settings):
    config = sandbox.write("kwok.yaml", {"registrationDelay": "500ms", "groups": group_settings})
    return [
        "--cloud-provider=kwok",
        f"--cloud-config={config}",
        filename_flag(sandbox, node_groups(*groups)),
    ]


@pytest.fixture
def kwok(sandbox):
    nodes = "/api/v1/nodes"
    flags = kwok_flags(sandbox, node_group("l4", L4))
    return Provider(flags, [("POST", nodes)], [("DELETE", nodes)], nodes, needs_profile=True)


@pytest.fixture
def clusterapi(capi_plane):
    name = f"l4-{next(COUNTER)}"
    spec = create_group(capi_plane, "MachineDeployment", name, EXTERNAL)
    yield Provider(
        ["--cloud-provider=clusterapi", f"--node-group-auto-discovery={spec}"],
        [("PATCH", "/scale")],
        [("PATCH", "/machines/"), ("PATCH", "/scale")],
        f"{CORE}/machines",
    )
    capi_plane.request("DELETE", f"{CORE}/machinedeployments/{name}")


@pytest.fixture
def karpenter(sandbox, karpenter_plane):
    labels = create_node_pool(karpenter_plane, f"l4-{next(COUNTER)}", EXTERNAL)
    yield Provider(
        [
            "--cloud-provider=karpenter",
            filename_flag(sandbox, node_groups(node_group("l4", labels | L4))),
        ],
        [("POST", "/nodeclaims")],
        [("PATCH", "/api/v1/nodes/")],
        CLAIMS,
        protection="karpenter.sh/do-not-disrupt",
    )
    karpenter_plane.request("DELETE", POOLS)


@pytest.fixture
def placeholder(sandbox):
    """A second process stands in for Cluster Autoscaler. To it, only placeholders matter."""
    sandbox.start_autoscaler(
        *kwok_flags(sandbox, node_group("l4", EXTERNAL)),
        "--expendable-pods-priority-cutoff=1",
        "--scale-down-unneeded-time=3s",
        name="other",
    )
    return placeholder_provider(sandbox, priorityClassName="system-cluster-critical")


@pytest.fixture
def cluster_autoscaler(sandbox):
    with running_cluster_autoscaler(sandbox.plane, EXTERNAL):
        yield placeholder_provider(sandbox)


@pytest.fixture
def externalgrpc(sandbox):
    with running_grpc_server(sandbox.plane, EXTERNAL) as address:
        config = sandbox.write("grpc.yaml", {"address": address})
        flags = ["--cloud-provider=externalgrpc", f"--cloud-config={config}"]
        yield Provider(flags, [], [], "/api/v1/nodes")


def placeholder_provider(sandbox, **settings):
    group, pods = node_group("l4", EXTERNAL), "/api/v1/namespaces/springtide-placeholders/pods"
    config = sandbox.write("placeholder.yaml", settings)
    return Provider(
        [
            "--cloud-provider=placeholder",
            f"--cloud-config={config}",
            filename_flag(sandbox, node_groups(group)),
        ],
        [("POST", pods), ("DELETE", pods)],
        [("PATCH", "/api/v1/nodes/")],
        pods,
        protection="cluster-autoscaler.kubernetes.io/scale-down-disabled",
    )


@pytest.fixture
def provider(request, sandbox):
    return request.getfixturevalue(request.param)


def add_pods(sandbox, count, memory_mib=10_000):
    for _ in range(count):
        pod = shared_gpu_pod(f"pod-{next(COUNTER)}", memory_mib=memory_mib, cores=30)
        # The stand-in for Cluster Autoscaler ignores these pods as expendable, and would evict them.
        pod["metadata"].setdefault("annotations", {})[SAFE_TO_EVICT] = "false"
        sandbox.plane.create(PODS, pod)


def assert_back_to_zero(sandbox, provider, *, created):
    sandbox.wait_for_nodes(0)
    eventually(lambda: list(by_name(sandbox.plane, provider.objects)), lambda names: not names)
    assert len(sandbox.created) == created


def case(provider, *values, marks=()):
    # Karpenter runs in a network namespace.
    if provider == "karpenter":
        marks = (*marks, pytest.mark.linux)
    if provider in ("cluster_autoscaler", "externalgrpc"):
        marks = (*marks, getattr(pytest.mark, provider))
    return pytest.param(provider, *values, marks=marks)


def soak(*values):
    return case(*values, marks=(pytest.mark.soak,))


ONE, MANY = (1, 20_000, 1), (4, 10_000, 2)


@pytest.mark.parametrize(
    ("provider", "pods", "memory_mib", "nodes"),
    [
        pytest.param("kwok", *ONE, marks=pytest.mark.smoke),
        *(case(name, *MANY) for name in ("kwok", "clusterapi", "karpenter", "placeholder")),
        *(soak(name, *ONE) for name in ("clusterapi", "karpenter", "placeholder")),
        *(soak(name, *MANY) for name in ("cluster_autoscaler", "externalgrpc")),
    ],
    indirect=["provider"],
)
def test_scales_up_from_zero_then_from_a_warm_group_then_back_to_zero(
    sandbox, provider, pods, memory_mib, nodes
):
    sandbox.start_autoscaler(*provider.flags, filename_flag(sandbox, device_profile("l4")))
    add_pods(sandbox, pods, memory_mib)
    sandbox.wait_for_pods(pods)
    assert len(sandbox.nodes()) == nodes

    if not provider.needs_profile:
        # A warm group takes its devices from a running node.
        assert sandbox.plane.processes.stop("autoscaler") == 0
        sandbox.start_autoscaler(*provider.flags)
    add_pods(sandbox, pods, memory_mib)
    sandbox.wait_for_pods(2 * pods)
    if provider.protection:
        eventually(
            lambda: [node["metadata"]["annotations"] for node in sandbox.nodes().values()],
            lambda annotations: all(provider.protection in keys for keys in annotations),
        )

    sandbox.delete_pods()
    assert_back_to_zero(sandbox, provider, created=2 * nodes)


@pytest.mark.parametrize(
    "provider", ["kwok", *map(soak, ("clusterapi", "karpenter", "placeholder"))], indirect=True
)
def test_a_kill_around_each_write_leaves_no_duplicate_or_orphan(sandbox, plane, provider):
    flags = [*provider.flags, filename_flag(sandbox, device_profile("l4"))]
    with intercepting_proxy(plane) as proxy:
        through_proxy = kubeconfig(
            plane.layout.file("intercepted.json"),
            f"https://127.0.0.1:{proxy.port}",
            user={"token": "admin-token"},
            cluster={"certificate-authority": str(plane.layout.file("ca.pem"))},
        )

        def crash_around(writes):
            for (method, path), is_after in itertools.product(writes, (False, True)):
                held = proxy.hold(RequestMatcher(method=method, path=path, holds_response=is_after))
                sandbox.start_autoscaler(*flags, f"--kubeconfig={through_proxy}")
                held.wait()
                sandbox.kill_autoscaler()
                held.drop()
            sandbox.start_autoscaler(*flags)

        add_pods(sandbox, 6)
        crash_around(provider.up)
        sandbox.wait_for_pods(6)
        sandbox.kill_autoscaler()
        sandbox.delete_pods()
        crash_around(provider.down)

    assert_back_to_zero(sandbox, provider, created=3)


@pytest.mark.parametrize(
    "provider",
    [case("karpenter"), *map(soak, ("cluster_autoscaler", "externalgrpc"))],
    indirect=True,
)
def test_two_half_empty_shared_nodes_become_one(sandbox, plane, provider):
    drains = ["--scale-down-in-companion-mode=true"] if provider.protection else []
    sandbox.start_autoscaler(*provider.flags, *drains, filename_flag(sandbox, device_profile("l4")))
    labels = {"app": "web"}
    pod = shared_gpu_pod("web", memory_mib=8000, cores=30)["spec"]
    spec = {
        "replicas": 0,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    plane.create(REPLICA_SETS, {"metadata": {"name": "web"}, "spec": spec})
    for count in (1, 2):
        add_pods(sandbox, 1, 14_000)
        sandbox.wait_for_pods(2 * count - 1)
        merge(plane, f"{REPLICA_SETS}/web", {"spec": {"replicas": count}})
        sandbox.wait_for_pods(2 * count)

    for name in by_name(plane, PODS):
        if not name.startswith("web"):
            plane.request("DELETE", f"{PODS}/{name}", {"gracePeriodSeconds": 0})

    sandbox.wait_for_nodes(1)
    sandbox.wait_for_pods(2)
    eventually(
        lambda: " ".join(sandbox.events("ScaleDown")),
        lambda text: "pods to reschedule: 1" in text and "removed" in text,
        timeout_s=WAIT_S,
    )
    assert sandbox.events("ScaleDownFailed") == []
    plane.request("DELETE", REPLICA_SETS)
    assert_back_to_zero(sandbox, provider, created=2)


def test_a_standby_continues_after_the_leader_shuts_down(sandbox):
    flags = [
        *kwok_flags(sandbox, node_group("l4", L4)),
        filename_flag(sandbox, device_profile("l4")),
        "--leader-elect=true",
    ]
    sandbox.start_autoscaler(*flags)
    add_pods(sandbox, 2)
    sandbox.wait_for_pods(2)
    sandbox.start_autoscaler(*flags, name="standby")

    assert sandbox.plane.processes.stop("autoscaler") == 0
    add_pods(sandbox, 2)

    sandbox.wait_for_pods(4)
    assert len(sandbox.created) == 2
    assert sandbox.plane.processes.stop("standby") == 0


@pytest.fixture(scope="module")
def request_kind(plane):
    install_request_crd(plane)
    template = capacity.pod_template({"nvidia.com/gpu": 1, "nvidia.com/gpumem": 10_000})
    plane.create("/api/v1/namespaces/default/podtemplates", template)


@pytest.fixture
def requests(plane, request_kind):
    """Yield the collection of ProvisioningRequests. Their template `shape` takes half a card."""
    path = "/apis/autoscaling.x-k8s.io/v1/namespaces/default/provisioningrequests"
    yield path
    plane.request("DELETE", path)


# The stand-in for Cluster Autoscaler would not do here: it disregards a companion's protection.
@pytest.mark.parametrize(
    "provider", list(map(soak, ("clusterapi", "karpenter", "cluster_autoscaler"))), indirect=True
)
def test_a_provisioning_request_keeps_its_nodes_until_it_is_deleted(
    sandbox, plane, provider, requests
):
    profile = filename_flag(sandbox, device_profile("l4"))
    sandbox.start_autoscaler(*provider.flags, profile, "--enable-provisioning-requests=true")
    request = capacity.request(4)
    request["spec"]["provisioningClassName"] = "atomic-scale-up.springtide.io"
    plane.create(requests, request)

    eventually(lambda: sandbox.events("CapacityIsProvisioned"), bool, timeout_s=WAIT_S)
    consistently(lambda: len(sandbox.nodes()), lambda count: count == 2, for_s=12)

    plane.request("DELETE", requests)
    assert_back_to_zero(sandbox, provider, created=2)


def test_a_provisioning_request_survives_a_stock_out_and_a_kill(sandbox, plane, requests, capsys):
    flags = [
        *zonal_kwok_flags(sandbox, a={"stock": 1}),
        "--enable-provisioning-requests=true",
        "--scale-down-unneeded-time=1h",
    ]
    sandbox.start_autoscaler(*flags)
    request = capacity.request(4)
    request["spec"]["parameters"] = {"topologyKey": ZONE}
    plane.create(requests, request)

    eventually(lambda: sandbox.created, bool, timeout_s=WAIT_S)
    sandbox.kill_autoscaler()
    sandbox.start_autoscaler(*flags)

    details = eventually(
        lambda: by_name(plane, requests)["train"].get("status", {}).get("provisioningClassDetails"),
        bool,
        timeout_s=WAIT_S,
    )
    sandbox.wait_for_nodes(2)
    assert details == {ZONE: "b"}
    assert [name.partition("-")[0] for name in sandbox.created] == ["a", "b", "b"]
    assert all("nvidia.com/gpu" in n["status"]["allocatable"] for n in sandbox.nodes().values())

    def status():
        run(["autoscaler", "status", f"--kubeconfig={plane.kubeconfig('admin')}"])
        return capsys.readouterr().out

    eventually(status, lambda text: "ProvisioningRequest default/train (Booked, 4 pods)" in text)
    plane.request("DELETE", requests)


def test_a_late_registration_causes_no_second_scale_up(sandbox):
    flags = kwok_flags(sandbox, node_group("l4", L4), l4={"registrationDelay": "4s"})
    sandbox.start_autoscaler(*flags, filename_flag(sandbox, device_profile("l4")))

    add_pods(sandbox, 2)

    sandbox.wait_for_pods(2)
    assert len(sandbox.created) == 1


@pytest.mark.parametrize(
    ("failure", "timeout", "reason", "wasted"),
    [
        ({"registrationDelay": "1h"}, "2s", "DeviceRegistrationTimeout", 1),
        ({"profile": "small"}, "5m", "DeviceProfileMismatch", 1),
        soak({"outOfStock": True}, "5m", "FailedToScaleUpGroup", 0),
    ],
)
def test_a_faulty_group_is_reported_and_the_next_one_used(
    sandbox, failure, timeout, reason, wasted
):
    groups = node_group("faulty", {"pool": "faulty"}, priority=2), node_group("l4", L4, priority=1)
    profiles = (
        device_profile("l4"),
        device_profile("faulty", registrationTimeout=timeout),
        device_profile("small", device={"memoryMiB": 8000}),
    )
    sandbox.start_autoscaler(
        *kwok_flags(sandbox, *groups, faulty=failure),
        filename_flag(sandbox, *profiles),
        "--expander=priority",
    )

    add_pods(sandbox, 1)

    sandbox.wait_for_pods(1)
    sandbox.wait_for_nodes(1)
    assert [name.partition("-")[0] for name in sandbox.created] == ["faulty"] * wasted + ["l4"]
    assert "faulty" in eventually(lambda: sandbox.events(reason), bool)[0]


@pytest.mark.linux
@pytest.mark.soak
def test_karpenter_leaves_busy_nodes_that_it_would_consolidate(sandbox, karpenter):
    """Each pod takes a whole card, which Karpenter counts as one of ten shares."""
    sandbox.start_autoscaler(*karpenter.flags, filename_flag(sandbox, device_profile("l4")))
    for name in ("a", "b"):
        sandbox.plane.create(PODS, a_pod(name, limits=({"nvidia.com/gpu": "1"},)))
    sandbox.wait_for_pods(2)

    consistently(lambda: len(by_name(sandbox.plane, PODS)), lambda count: count == 2, for_s=60)

    sandbox.delete_pods()
    assert_back_to_zero(sandbox, karpenter, created=2)
