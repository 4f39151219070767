"""The `NodeGroupProvider` contract on every provider, then what is particular to each.

Each provider fixture has one empty group of at most `MAX` nodes with the label pool=l4.
"""

import itertools
import json
import urllib.request
from contextlib import AsyncExitStack, ExitStack, nullcontext
from pathlib import Path

import grpc
import pytest
import trustme
from msgspec.structs import replace

from springtide.apps.autoscaler.providers import ProviderSettings, open_provider
from springtide.base.taints import Taint
from springtide.edge.providers.port import ProviderError
from springtide.model.node import Node
from springtide.model.provider import GroupOptions, InstanceState, ScaleUpFailure
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.decoders import decode_node
from tests.e2e.support.autoscaler.addons import background_client, by_name, merge, start_kwok
from tests.e2e.support.autoscaler.cluster_api import CORE, create_group, running_cluster_api
from tests.e2e.support.autoscaler.karpenter import CLAIMS, POOLS, create_node_pool, start_karpenter
from tests.e2e.support.controlplane import MISSING, assets, control_plane
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.objects import NODES, annotations
from tests.support.builders.node_groups import decoded, node_group, node_groups
from tests.support.fakes.aws import fake_aws
from tests.support.fakes.grpc_provider import field, grpc_cloud, values
from tests.support.harness.polling import eventually

MAX = 4
LAG_S = 30
L4 = {"pool": "l4"}
TAG = "k8s.io/cluster-autoscaler/node-template/"
NUMBERS = itertools.count()
e2e = pytest.mark.e2e


class Driver:
    """Calls a provider synchronously, and lists before each write as the autoscaler does."""

    def __init__(self, loop, cluster, plane, settings, files):
        self.run, self.warnings, self._plane = loop.run, [], plane
        self._open = lambda: open_provider(settings, cluster, files, self._log)
        self._stack = AsyncExitStack()
        self.restart()

    def _log(self, _event, **fields):
        self.warnings.append(fields["message"])

    def restart(self):
        self.close()
        self.provider = self.run(self._stack.enter_async_context(self._open()))

    def close(self):
        self.run(self._stack.aclose())

    def nodes(self):
        objects = by_name(self._plane, NODES) if self._plane else {}
        return {
            key: decode_node(json.dumps(node).encode(), DecodeCache())
            for key, node in objects.items()
        }

    def groups(self):
        return self.run(self.provider.groups(self.nodes()))

    def group(self):
        (group,) = self.groups()
        return group

    def call(self, method, argument):
        self.run(getattr(self.provider, method)(self.group(), argument))

    def protect(self, *names):
        self.groups()
        self.run(self.provider.protect(self.nodes(), names))

    def running(self):
        instances = self.group().instances
        return sorted(item.id for item in instances if item.state is InstanceState.RUNNING)

    def launch(self, count):
        self.call("increase_size", count)
        eventually(self.running, lambda ids: len(ids) == count)
        # A MachinePool cannot scale down until each of its instances has a Machine.
        eventually(self.group, lambda group: group.group.min_size == 0)
        return eventually(self.running, lambda ids: len(ids) == count)


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with control_plane(assets() or pytest.skip(MISSING), tmp_path_factory.mktemp("plane")) as plane:
        start_kwok(plane)
        yield plane


@pytest.fixture(scope="module")
def capi_plane(plane):
    with running_cluster_api(plane):
        yield plane


@pytest.fixture(scope="module")
def karpenter_plane(plane):
    start_karpenter(plane)
    return plane


@pytest.fixture
def name():
    return f"group-{next(NUMBERS)}"


@pytest.fixture
def connect():
    with ExitStack() as stack:

        def driver(provider, plane=None, *groups, **flags):
            if plane:
                loop, cluster = stack.enter_context(background_client(plane))
            else:
                loop, cluster = stack.enter_context(BackgroundLoop()), None
            settings = ProviderSettings(name=provider, **flags)
            created = Driver(loop, cluster, plane, settings, decoded(node_groups(*groups)))
            stack.callback(created.close)
            return created

        yield driver


@pytest.fixture
def externalgrpc(connect, tmp_path):
    with grpc_cloud(tmp_path, max_size=MAX) as cloud:
        (tmp_path / "config").write_text(json.dumps(cloud.config))
        driver = connect("externalgrpc", cloud_config=str(tmp_path / "config"))
        driver.cloud = cloud
        yield driver


@pytest.fixture
def aws(connect, name):
    with fake_aws(clock=lambda: 0) as cloud:
        cloud.page_size = 1
        cloud.add_group("of-another-cluster", {"test": "other", f"{TAG}label/pool": "l4"})
        asg = cloud.add_group(name, {"test": name, f"{TAG}label/pool": "l4"}, max_size=MAX)
        driver = connect("aws", auto_discovery=(f"asg:tag=test={name},{TAG}label/pool",))
        driver.cloud, driver.asg = cloud, asg
        yield driver


@pytest.fixture
def kwok(connect, plane, name):
    return connect("kwok", plane, node_group(name, L4, maxSize=MAX))


@pytest.fixture
def machine_deployment(connect, capi_plane, name):
    spec = create_group(capi_plane, "MachineDeployment", name, L4, max_size=MAX)
    return connect("clusterapi", capi_plane, auto_discovery=(spec,))


@pytest.fixture
def machine_pool(connect, capi_plane, name):
    spec = create_group(capi_plane, "MachinePool", name, L4, max_size=MAX)
    return connect(
        "clusterapi", auto_discovery=(spec,), cloud_config=capi_plane.kubeconfig("admin")
    )


@pytest.fixture
def karpenter(connect, karpenter_plane, name):
    labels = create_node_pool(karpenter_plane, name, L4)
    return connect("karpenter", karpenter_plane, node_group(name, labels | L4, maxSize=MAX))


@pytest.fixture
def placeholder(connect, plane, name):
    restricted = {"pod-security.kubernetes.io/enforce": "restricted"}
    plane.create("/api/v1/namespaces", {"metadata": {"name": name, "labels": restricted}})
    group = node_group(name, L4 | {"test": name}, maxSize=MAX)
    return connect("placeholder", plane, group, namespace=name)


@pytest.fixture
def driver(request):
    return request.getfixturevalue(request.param)


def providers(*names):
    marks = {"externalgrpc": (), "karpenter": (e2e, pytest.mark.linux)}
    cases = [pytest.param(name, marks=marks.get(name, e2e)) for name in names]
    return pytest.mark.parametrize("driver", cases, indirect=True)


LAUNCHING = ("externalgrpc", "aws", "kwok", "machine_deployment", "machine_pool", "karpenter")


@pytest.mark.exhaustive
@providers(*LAUNCHING, "placeholder")
def test_an_increase_from_zero_is_visible_at_once_limited_and_survives_a_restart(driver):
    empty = driver.group()
    assert (empty.target, empty.instances, empty.group.max_size) == (0, (), MAX)
    assert empty.group.template.labels["pool"] == "l4"
    assert driver.group() == empty

    driver.call("increase_size", 1)
    assert driver.group().target == 1
    driver.restart()

    with pytest.raises(ProviderError, match="has 1 of at most 4"):
        driver.call("increase_size", MAX)
    assert (driver.group().target, driver.warnings) == (1, [])


@providers(*LAUNCHING)
def test_only_the_named_instance_is_ever_deleted(driver):
    first, chosen, last = driver.launch(3)

    driver.call("delete_instances", [chosen])

    assert (driver.group().target, driver.running()) == (2, [first, last])
    for call in (
        ("delete_instances", [chosen]),
        ("delete_instances", [first, "other"]),
        ("decrease_target", 1),
    ):
        with pytest.raises(ProviderError):
            driver.call(*call)
    group = driver.group()
    at_minimum = replace(group, group=replace(group.group, min_size=2))
    with pytest.raises(ProviderError, match="needs 2"):
        driver.run(driver.provider.delete_instances(at_minimum, [first]))
    eventually(
        driver.group, lambda current: {item.id for item in current.instances} == {first, last}
    )


@pytest.mark.exhaustive
@providers("externalgrpc", "aws")
def test_an_unfulfilled_request_can_be_cancelled(driver):
    if hasattr(driver, "asg"):
        driver.asg.launch_s = 60
    elif hasattr(driver, "cloud"):
        driver.cloud.is_stalled = True
    driver.call("increase_size", 3)

    driver.call("decrease_target", 2)

    assert (driver.group().target, driver.group().instances) == (1, ())


@providers("aws", "machine_deployment")
def test_a_concurrent_resize_is_not_overwritten(driver):
    stale = driver.group()
    driver.call("increase_size", 2)

    with pytest.raises(ProviderError, match="concurrently"):
        driver.run(driver.provider.increase_size(stale, 1))

    assert driver.group().target == 2


@e2e
def test_aws_reports_a_stock_out_but_not_that_of_an_earlier_request(aws):
    aws.asg.stock, aws.asg.launch_s = 0, 5
    aws.call("increase_size", 2)
    aws.cloud.skip(5)

    failed = aws.group().instances
    aws.call("delete_instances", [item.id for item in failed])
    aws.call("increase_size", 1)

    assert [item.failure.is_out_of_resources for item in failed] == [True, True]
    assert (aws.group().target, aws.group().instances) == (1, ())


def stall_after_launching(aws, count):
    """Launch instances, then request one whose launch succeeds but is not listed yet."""
    ids = [key.rpartition("/")[2] for key in aws.launch(count)]
    aws.asg.listing_lag_s = LAG_S
    aws.call("increase_size", 1)
    return ids


def scale_in_protection(aws):
    return {instance.id: instance.is_protected for instance in aws.asg.instances}


@e2e
def test_aws_cancels_only_the_late_launch_and_removes_only_its_own_protection(aws, monkeypatch):
    busy, protected = stall_after_launching(aws, 2)
    aws.asg.instances[1].is_protected = True

    aws.call("decrease_target", 1)
    aws.cloud.skip(LAG_S)
    assert aws.group().target == 2
    assert scale_in_protection(aws) == {busy: True, protected: True}

    monkeypatch.setattr("springtide.edge.providers.aws_protection.HOLD_S", 0)
    aws.group()
    assert scale_in_protection(aws) == {busy: False, protected: True}


class MemoryStore:
    provider_state = ""

    async def save_provider_state(self, text):
        self.provider_state = text


@e2e
@pytest.mark.parametrize("denied", [False, True], ids=["after", "during"])
def test_aws_removes_its_protection_after_a_crash(aws, monkeypatch, denied):
    aws.provider.resume(store := MemoryStore())
    busy, protected = stall_after_launching(aws, 2)
    aws.asg.instances[1].is_protected = True
    if denied:
        aws.cloud.fail("SetDesiredCapacity")
    with pytest.raises(ProviderError) if denied else nullcontext():
        aws.call("decrease_target", 1)

    aws.restart()
    aws.provider.resume(store)
    aws.group()
    late = {aws.asg.instances[-1].id: False} if denied else {}
    assert scale_in_protection(aws) == {busy: True, protected: True} | late
    monkeypatch.setattr("springtide.edge.providers.aws_protection.HOLD_S", 0)
    aws.group()

    assert scale_in_protection(aws) == {busy: False, protected: True} | late
    assert not store.provider_state


@e2e
def test_aws_lists_a_protected_late_launch_and_releases_others_once_it_is_covered(aws, monkeypatch):
    (busy,) = stall_after_launching(aws, 1)
    late = aws.asg.instances[1].id
    aws.asg.instances[1].is_protected = True
    aws.call("decrease_target", 1)
    aws.cloud.skip(LAG_S)
    monkeypatch.setattr("springtide.edge.providers.aws_protection.HOLD_S", 0)

    assert (aws.group().target, aws.group().late) == (1, 1)
    assert scale_in_protection(aws) == {busy: True, late: True}
    aws.call("increase_size", 1)

    assert (aws.group().target, aws.group().late) == (2, 0)
    assert scale_in_protection(aws) == {busy: False, late: True}


@e2e
def test_aws_keeps_the_capacity_but_deletes_drained_instances_if_it_may_not_protect(aws):
    aws.launch(2)
    aws.asg.stock, aws.asg.launch_s = 2, 5
    aws.call("increase_size", 1)
    aws.cloud.fail("SetInstanceProtection")

    with pytest.raises(ProviderError, match="autoscaling:SetInstanceProtection"):
        aws.call("decrease_target", 1)
    aws.cloud.skip(5)
    drained, busy, failed = (item.id for item in aws.group().instances)
    aws.call("delete_instances", [failed, drained])

    assert (aws.group().target, aws.running()) == (2, [busy])


@e2e
def test_aws_keeps_protection_that_an_operator_set_after_a_denial(aws, monkeypatch):
    (busy,) = stall_after_launching(aws, 1)
    aws.cloud.fail("SetInstanceProtection")
    with pytest.raises(ProviderError):
        aws.call("decrease_target", 1)
    aws.cloud.faults.clear()
    aws.asg.instances[0].is_protected = True
    monkeypatch.setattr("springtide.edge.providers.aws_protection.HOLD_S", 0)

    aws.call("decrease_target", 1)

    assert aws.group().target == 1
    assert scale_in_protection(aws) == {busy: True}


@e2e
def test_aws_ignores_a_failure_from_before_an_operator_raised_the_capacity(aws):
    aws.asg.stock, aws.asg.desired, aws.asg.failure = 0, 1, ("Failed", "last week")
    assert (aws.group().instances, aws.group().target) == ((), 1)

    aws.asg.failure = "Failed", "today"
    aws.cloud.skip(aws.asg.retry_s)

    assert [item.failure.message for item in aws.group().instances] == ["today"]


@e2e
def test_aws_lists_an_idle_group_again_only_for_a_new_node_or_after_a_while(aws, monkeypatch):
    for _ in range(3):
        aws.group()
    assert aws.cloud.calls.count("DescribeAutoScalingGroups") == 1

    nodes = {"new": Node(name="new", provider_id="aws:///z/i-1")}
    aws.run(aws.provider.groups(nodes))
    monkeypatch.setattr("springtide.edge.providers.aws.LISTING_TTL_S", 0)
    aws.run(aws.provider.groups(nodes))

    assert aws.cloud.calls.count("DescribeAutoScalingGroups") == 3


def managed_group(connect, cloud, name, tags):
    owner = {"eks:cluster-name": "prod", "eks:nodegroup-name": "gpu"}
    cloud.add_group(name, owner | tags, max_size=MAX)
    cloud.node_groups["/clusters/prod/node-groups/gpu"] = {
        "capacityType": "SPOT",
        "labels": {"team": "ml"},
        "taints": [{"key": "gpu", "effect": "NO_SCHEDULE"}],
        "tags": {f"{TAG}resources/ephemeral-storage": "200Gi"},
    }
    return connect("aws", nodes=(f"0:{MAX}:{name}",))


@e2e
def test_aws_reads_a_managed_node_group_once(connect, name):
    with fake_aws() as cloud:
        driver = managed_group(connect, cloud, name, {f"{TAG}label/team": "old"})
        driver.call("increase_size", 1)
        template = driver.group().group.template

    labels = {"team": "ml", "eks.amazonaws.com/capacityType": "SPOT"}
    assert labels.items() <= template.labels.items()
    assert template.taints == (Taint(key="gpu", effect="NoSchedule"),)
    assert str(dict(template.capacity)["ephemeral-storage"]) == "200Gi"
    assert (cloud.calls.count("DescribeNodegroup"), driver.warnings) == (1, [])


@e2e
@pytest.mark.parametrize(("tag", "has_template"), [("label/team", True), ("resources/cpu", False)])
def test_aws_needs_label_or_taint_tags_if_it_may_not_read_eks(connect, name, tag, has_template):
    with fake_aws() as cloud:
        cloud.fail("DescribeNodegroup")
        driver = managed_group(connect, cloud, name, {TAG + tag: "1"})

        assert (driver.group().group.template is not None) == has_template
        assert "eks:DescribeNodegroup" in driver.warnings[0]


@e2e
def test_aws_reads_template_tags_and_reports_unusable_groups(connect):
    tags = {
        f"{TAG}taint/nvidia.com/gpu": "present:NoSchedule",
        f"{TAG}resources/ephemeral-storage": "200Gi",
        f"{TAG}autoscaling-options/scaledownunneededtime": "1m30s",
    }
    with fake_aws() as cloud:
        cloud.add_group("tagged", tags, max_size=5)
        cloud.add_group("broken", {f"{TAG}taint/gpu": "yes"}, max_size=5)
        driver = connect("aws", nodes=("1:9:tagged", "0:1:broken", "0:1:absent"))
        broken, tagged, absent = driver.groups()

    template = tagged.group.template
    capacity = {key: str(amount) for key, amount in template.capacity}
    assert (tagged.group.min_size, tagged.group.max_size, tagged.options.unneeded_s) == (1, 5, 90)
    assert template.taints == (Taint(key="nvidia.com/gpu", value="present", effect="NoSchedule"),)
    assert (capacity["nvidia.com/gpu"], capacity["ephemeral-storage"]) == ("4", "200Gi")
    assert "taint/gpu" in broken.template_error
    assert "no such Auto Scaling group" in absent.problems[0].message
    assert ["0:5" in warning for warning in driver.warnings] == [True]


def test_grpc_lists_a_group_whose_template_is_invalid(externalgrpc):
    capacity = field(1, field(1, "cpu") + field(2, field(1, "many")))
    externalgrpc.cloud.responses["NodeGroupTemplateNodeInfo"] = field(2, field(3, capacity))

    group = externalgrpc.group()

    assert (group.group.template, "many" in group.template_error) == (None, True)


@pytest.mark.exhaustive
@pytest.mark.parametrize("unneeded", [field(8, field(1, 90)), field(3, field(1, 90 * 10**9))])
def test_grpc_reads_failures_and_the_options_of_new_and_old_servers(externalgrpc, unneeded):
    status = field(1, 2) + field(2, field(1, "QUOTA") + field(2, "no GPUs") + field(3, 1))
    externalgrpc.cloud.responses |= {
        "NodeGroupGetOptions": field(1, unneeded + field(6, 1)),
        "NodeGroupNodes": field(1, field(1, "vm") + field(2, status)),
        "NodeGroupTemplateNodeInfo": grpc.StatusCode.UNIMPLEMENTED,
    }

    group = externalgrpc.group()

    failure = ScaleUpFailure(code="QUOTA", message="no GPUs", is_out_of_resources=True)
    assert [(item.state, item.failure) for item in group.instances] == [("Creating", failure)]
    assert group.options == GroupOptions(
        unneeded_s=90, utilization_threshold=0, gpu_utilization_threshold=0
    )
    assert (group.group.is_zero_or_max, group.group.template) == (True, None)


def test_grpc_distinguishes_a_zero_from_a_default_that_the_server_returns(externalgrpc):
    assert externalgrpc.group().options == GroupOptions()
    del externalgrpc.cloud.responses["NodeGroupGetOptions"]
    assert externalgrpc.group().options == GroupOptions()

    externalgrpc.cloud.responses["NodeGroupGetOptions"] = field(1, field(8, b""))

    assert externalgrpc.group().options == GroupOptions(
        unneeded_s=0, utilization_threshold=0, gpu_utilization_threshold=0
    )


@pytest.mark.exhaustive
@pytest.mark.parametrize("response", [grpc.StatusCode.UNKNOWN, b"\xff"])
def test_grpc_never_takes_a_failed_listing_for_an_empty_group(externalgrpc, response):
    externalgrpc.cloud.responses["NodeGroupNodes"] = response

    group = externalgrpc.group()

    assert (group.is_frozen, "NodeGroupNodes(gpu)" in group.problems[0].message) == (True, True)


def test_grpc_lists_the_other_groups_beside_one_that_fails(externalgrpc):
    externalgrpc.cloud.responses["NodeGroups"] += field(1, field(1, "gone") + field(3, MAX))

    groups = externalgrpc.groups()

    assert [(group.name, group.is_frozen) for group in groups] == [("gpu", False), ("gone", True)]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("code", "is_frozen"), [("NOT_FOUND", False), ("DEADLINE_EXCEEDED", True)])
def test_grpc_group_without_a_template_is_frozen_only_by_an_outage(externalgrpc, code, is_frozen):
    externalgrpc.cloud.responses["NodeGroupTemplateNodeInfo"] = grpc.StatusCode[code]

    group = externalgrpc.group()

    assert (group.is_frozen, code in group.template_error) == (is_frozen, not is_frozen)


def test_grpc_rejects_an_untrusted_server_and_picks_up_a_rotated_ca(externalgrpc):
    path = Path(externalgrpc.cloud.config["cacert"])
    trusted = path.read_bytes()
    path.write_bytes(trustme.CA().cert_pem.bytes())

    with pytest.raises(ProviderError, match="UNAVAILABLE"):
        externalgrpc.groups()
    path.write_bytes(trusted)

    assert externalgrpc.group().name == "gpu"


@e2e
def test_grpc_reads_a_template_that_kubernetes_serialized(externalgrpc, plane, name):
    node = {
        "metadata": {"name": name, "labels": {"a": "b"}, "annotations": {"c": "d"}},
        "spec": {"taints": [{"key": "e", "value": "f", "effect": "NoSchedule"}]},
        "status": {
            "capacity": {"cpu": "8", "memory": "2Gi", "pods": "9"},
            "allocatable": {"cpu": "7500m", "memory": "1Gi", "pods": "9"},
        },
    }
    expected = decode_node(json.dumps(plane.create(NODES, node)).encode(), DecodeCache())
    headers = {
        "Authorization": "Bearer admin-token",
        "Accept": "application/vnd.kubernetes.protobuf",
    }
    request = urllib.request.Request(f"{plane.url}{NODES}/{name}", headers=headers)
    with urllib.request.urlopen(request, context=plane.trust) as response:
        (serialized,) = values(response.read().removeprefix(b"k8s\0"), 2)

    for number in (1, 2):
        externalgrpc.cloud.responses["NodeGroupTemplateNodeInfo"] = field(number, serialized)
        template = externalgrpc.group().group.template
        assert replace(template, name=name, uid=expected.uid, created=expected.created) == expected


@e2e
def test_cluster_api_ignores_the_mark_of_an_interrupted_deletion(machine_deployment, plane):
    marked, chosen = machine_deployment.launch(2)
    path = f"{CORE}/machines/{marked.removeprefix('fake://')}"
    mark = {"cluster.x-k8s.io/delete-machine": "springtide"}
    merge(plane, path, {"metadata": {"annotations": mark}})
    assert machine_deployment.running() == [marked, chosen]

    machine_deployment.call("delete_instances", [chosen])

    assert mark.keys().isdisjoint(annotations(plane, path))
    eventually(machine_deployment.group, lambda group: [i.id for i in group.instances] == [marked])


@e2e
def test_cluster_api_lists_the_machines_that_have_joined(machine_deployment):
    (launched,) = machine_deployment.launch(1)

    group = eventually(machine_deployment.group, lambda group: launched in group.cluster_members)

    assert group.cluster_names == {"default/test"}


@e2e
def test_cluster_api_does_not_mix_clusters(connect, capi_plane, name):
    specs = [create_group(capi_plane, "MachineDeployment", name + suffix, L4) for suffix in "ab"]
    merge(capi_plane, f"{CORE}/machinedeployments/{name}b", {"spec": {"clusterName": "other"}})
    assert connect("clusterapi", capi_plane, auto_discovery=specs).group().name.endswith("a")

    with pytest.raises(ProviderError, match="default/other, default/test"):
        connect("clusterapi", capi_plane).groups()


@e2e
def test_cluster_api_scales_no_group_of_a_paused_cluster(machine_deployment, plane):
    ids = machine_deployment.launch(1)

    merge(plane, f"{CORE}/clusters/test", {"spec": {"paused": True}})
    try:
        group = machine_deployment.group().group
        assert (group.min_size, group.max_size) == (1, 1)
        for call in (("delete_instances", ids), ("increase_size", 1)):
            with pytest.raises(ProviderError):
                machine_deployment.call(*call)
    finally:
        merge(plane, f"{CORE}/clusters/test", {"spec": {"paused": False}})

    eventually(machine_deployment.group, lambda current: current.group.max_size == MAX)


@pytest.mark.linux
@e2e
def test_karpenter_launches_the_template_with_the_requests_of_the_pods(
    connect, karpenter_plane, name
):
    plane, taint = karpenter_plane, {"key": "gpu", "effect": "NoSchedule"}
    labels = create_node_pool(plane, name, {"tier": "gold"})
    merge(plane, f"{POOLS}/{name}", {"spec": {"template": {"spec": {"taints": [taint]}}}})
    driver = connect("karpenter", plane, node_group(name, labels))
    group = driver.group()

    driver.run(
        driver.provider.increase_size_for(group, 1, [{"cpu": 2000, "nvidia.com/gpumem": 8000}])
    )

    (instance,) = eventually(driver.running, bool)
    (node,) = (node for node in driver.nodes().values() if node.provider_id == instance)
    (claim,) = by_name(plane, f"{CLAIMS}?labelSelector=karpenter.sh/nodepool={name}").values()
    template = group.group.template
    assert {"tier": "gold", "example.com/team": "a"}.items() <= template.labels.items()
    assert template.labels.items() <= node.labels.items()
    assert template.taints == (Taint(**taint),)
    assert Taint(**taint) in node.taints
    assert claim["spec"]["resources"]["requests"] in ({"cpu": "2"}, {"cpu": "2000m"})


@pytest.mark.linux
@e2e
def test_karpenter_pool_limits_apply_to_our_claims(karpenter, plane, name):
    stale = karpenter.group()
    merge(plane, f"{POOLS}/{name}", {"spec": {"limits": {"cpu": 50}}})
    karpenter.call("increase_size", 1)

    with pytest.raises(ProviderError, match="has 1 of at most 2"):
        karpenter.run(karpenter.provider.increase_size(stale, 2))


@pytest.mark.linux
@e2e
def test_karpenter_reports_a_stock_out(connect, karpenter_plane, name):
    # Its kwok provider reports insufficient capacity for a missing node class.
    labels = create_node_pool(karpenter_plane, name, L4, node_class="missing")
    driver = connect("karpenter", karpenter_plane, node_group(name, labels))
    driver.call("increase_size", 1)

    failed = eventually(lambda: driver.group().instances[0], lambda instance: instance.failure)
    driver.call("delete_instances", [failed.id])

    assert failed.failure.is_out_of_resources
    assert driver.group().target == 0


@pytest.mark.linux
@e2e
def test_karpenter_keeps_claims_that_it_did_not_create(karpenter, plane, name):
    ids = karpenter.launch(1)
    (claim,) = by_name(plane, f"{CLAIMS}?labelSelector=karpenter.sh/nodepool={name}")
    disowned = {"labels": {"springtide.io/capacity-request": None}}
    merge(plane, f"{CLAIMS}/{claim}", {"metadata": disowned})

    karpenter.call("delete_instances", ids)

    assert karpenter.running() == ids


def add_node(plane, group, suffix, **metadata):
    name = f"{group}-{suffix}"
    metadata |= {"name": name, "labels": L4 | {"test": group, "kubernetes.io/hostname": name}}
    plane.create(NODES, {"metadata": metadata, "spec": {"providerID": f"other://{name}"}})
    eventually(lambda: plane.request("GET", f"{NODES}/{name}")["status"].get("conditions"), bool)
    return name


@e2e
def test_placeholders_count_once_and_stay_until_each_has_its_own_node(placeholder, plane, name):
    pods = f"/api/v1/namespaces/{name}/pods"
    add_node(plane, name, "old")
    placeholder.call("increase_size", 2)

    for pod, remaining in zip(by_name(plane, pods), (2, 0), strict=True):
        node = add_node(plane, name, remaining)
        assert placeholder.group().target == 3
        plane.create(f"{pods}/{pod}/binding", {"metadata": {"name": pod}, "target": {"name": node}})
        placeholder.restart()
        placeholder.protect()
        assert (placeholder.group().target, len(by_name(plane, pods))) == (3, remaining)


@e2e
def test_waiting_placeholder_can_be_deleted_but_no_node(placeholder, plane, name):
    add_node(plane, name, "old")
    placeholder.call("increase_size", 2)
    node, first, second = (instance.id for instance in placeholder.group().instances)

    placeholder.call("delete_instances", [second])

    assert placeholder.group().alive == {node, first}
    with pytest.raises(ProviderError, match="Only the other autoscaler"):
        placeholder.call("delete_instances", [node])


@e2e
def test_only_our_own_protection_is_removed_after_a_restart(placeholder, plane, name):
    disabled = {"cluster-autoscaler.kubernetes.io/scale-down-disabled": "true"}
    managed, foreign = add_node(plane, name, "a"), add_node(plane, name, "b", annotations=disabled)
    placeholder.protect(managed, foreign)
    assert disabled.items() <= annotations(plane, f"{NODES}/{managed}").items()

    placeholder.restart()
    placeholder.protect()

    assert [annotations(plane, f"{NODES}/{node}") for node in (managed, foreign)] == [{}, disabled]
