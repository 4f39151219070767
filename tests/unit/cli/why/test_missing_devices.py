"""What the reports blame when no node offers the devices that a pod requests."""

import pytest

from tests.support.builders import lives as life
from tests.support.builders.gpu_clusters import GPU, plain_node, stored
from tests.support.harness.reports import Reports

MIG = "nvidia.com/mig-1g.10gb"
TYPE = "node.kubernetes.io/instance-type"
ANY_TAINT = [{"operator": "Exists"}]
WHOLE = stored("train", {GPU: 1}, tolerations=ANY_TAINT)
SHARED = stored(
    "train",
    {GPU: 1, "nvidia.com/gpumem": 1000},
    tolerations=ANY_TAINT,
    schedulerName="hami-scheduler",
)
REPELLED = "does not tolerate the taint team=a:NoSchedule"
both_pods = pytest.mark.parametrize("pod", [WHOLE, SHARED], ids=["whole", "shared"])


@pytest.fixture
def report(tmp_path, capsys):
    def execute(*objects, command="why"):
        return " ".join(Reports(tmp_path, capsys).text(command, list(objects))[1].split())

    return execute


def tainted(labels=None, keys=("team",)):
    taints = [{"key": key, "value": "a", "effect": "NoSchedule"} for key in keys]
    return plain_node("rack", labels=labels) | {"spec": {"taints": taints}}


def plugin_for(pod, **spec):
    name = "hami-device-plugin" if pod is SHARED else "nvidia-device-plugin"
    template = {"spec": {"containers": [{"name": "main"}], **spec}}
    return life.stored("apps/v1", "DaemonSet", name, {"template": template})


def pod_of(daemon_set, node):
    name, spec = daemon_set["metadata"]["name"], daemon_set["spec"]["template"]["spec"]
    spec = spec | {"nodeName": node}
    return life.stored(
        "v1", "Pod", f"{name}-x", spec, status={"phase": "Running"}, owner=daemon_set
    )


@both_pods
@pytest.mark.parametrize("labels", [{}, {"gpu": "on"}])
@pytest.mark.parametrize("command", ["why", "plan"])
def test_taint_that_keeps_the_plugin_off_is_named(report, pod, labels, command):
    tolerant = plugin_for(pod, tolerations=ANY_TAINT)

    assert REPELLED in report(tainted(labels), plugin_for(pod), pod, command=command)
    assert REPELLED not in report(tainted(labels), tolerant, pod, command=command)


@both_pods
def test_taint_is_named_although_the_plugin_runs_on_another_node(report, pod):
    plugin = plugin_for(pod)
    others = plain_node("cpu"), plugin, pod_of(plugin, "cpu"), pod

    assert REPELLED in report(tainted(), *others)
    assert "tolerate" not in report(
        tainted(keys=["node-role.kubernetes.io/control-plane"]), *others
    )
    assert "tolerate" not in report(tainted({TYPE: "m5.large"}), *others)


@both_pods
def test_taint_is_not_blamed_if_the_plugin_was_there_before_it(report, pod):
    plugin = plugin_for(pod)

    assert "tolerate" not in report(tainted({"gpu": "on"}), plugin, pod_of(plugin, "rack"), pod)


def test_all_taints_that_the_plugin_has_to_tolerate_are_named(report):
    text = report(tainted(keys=["team", "zone"]), plugin_for(WHOLE), WHOLE)

    assert (
        "Let DaemonSet ml/nvidia-device-plugin tolerate the taints team=a:NoSchedule and zone"
        in text
    )


@both_pods
@pytest.mark.parametrize(
    ("labels", "may_have_gpus"),
    [
        ({TYPE: "m7i-flex.large"}, False),
        ({"cloud.google.com/gke-nodepool": "default"}, False),
        ({TYPE: "ecs.gn6i-c4g1.xlarge"}, True),
        ({TYPE: "g5.xlarge"}, True),
        ({}, True),
    ],
)
def test_device_plugin_is_mentioned_only_if_a_node_may_have_gpus(
    report, pod, labels, may_have_gpus
):
    assert ("device plugin" in report(plain_node("a", labels=labels), pod)) == may_have_gpus


def mig_node(resources, config="all-1g.10gb", state="failed", strategy="mixed"):
    labels = {"config": config, "config.state": state, "strategy": strategy}
    return plain_node("h1", resources, {f"nvidia.com/mig.{k}": v for k, v in labels.items()})


@pytest.mark.parametrize("command", ["why", "plan"])
@pytest.mark.parametrize(
    ("node", "resource", "is_blamed"),
    [
        (mig_node({GPU: 8}), MIG, True),
        (mig_node({}), MIG, True),
        (mig_node({GPU: 8}, "all-balanced"), MIG, True),
        (mig_node({MIG: 56}, "all-disabled"), GPU, True),
        (mig_node({GPU: 8}, state="success"), MIG, False),
        (mig_node({GPU: 8}, "all-3g.40gb"), MIG, False),
        (mig_node({GPU: 8}, strategy="single"), MIG, False),
        (mig_node({GPU: 8}, "all-balanced"), GPU, False),
    ],
)
def test_failed_mig_change_is_blamed_for_what_it_would_offer(
    report, command, node, resource, is_blamed
):
    text = report(node, stored("train", {resource: 1}), command=command)

    assert ("could not be applied on h1" in text) == is_blamed


def test_failed_mig_change_is_named_to_a_pod_that_selects_the_profile(report):
    pod = stored("train", {GPU: 1}, nodeSelector={f"{GPU}.product": "H100-MIG-1g.10gb"})

    assert "could not be applied on h1" in report(mig_node({GPU: 8}, strategy="single"), pod)


@pytest.mark.parametrize(("counts", "is_sum"), [((1, 1), True), ((2, 0), False), ((1, 0), False)])
def test_containers_are_named_if_only_their_sum_is_too_large(report, counts, is_sum):
    pod = stored("train", {})
    pod["spec"]["containers"] = [
        {"name": name, "resources": {"limits": {GPU: str(count)}}}
        for name, count in zip(("cuda", "digits"), counts, strict=True)
    ]

    text = report(plain_node("a", {GPU: 1}), pod)

    assert ("add up: 1 GPU for cuda and 1 GPU for digits" in text, "add up" in text) == (
        is_sum,
        is_sum,
    )


PRESENT = "nvidia.com/gpu.present"
CRASHING = life.waiting(life.LONG_AGO, "CrashLoopBackOff", phase="Running")
CONTROL_PLANE = ["node-role.kubernetes.io/control-plane"]


@pytest.mark.parametrize("pod", [WHOLE, SHARED, stored("train", {GPU: 1})])
@pytest.mark.parametrize("status", [{"phase": "Running"}, CRASHING])
def test_taint_of_an_unlabelled_node_is_named_whatever_the_plugin_does_elsewhere(
    report, pod, status
):
    def answer(node, **spec):
        plugin = plugin_for(pod, **spec)
        return report(
            node, plain_node("cpu"), plugin, pod_of(plugin, "cpu") | {"status": status}, pod
        )

    assert f"{REPELLED} of rack. If that node has such devices" in answer(tainted())
    assert "DaemonSet" not in answer(tainted(), tolerations=ANY_TAINT)
    assert "DaemonSet" not in answer(tainted(keys=CONTROL_PLANE))
    assert "DaemonSet" not in answer(tainted(keys=["node.kubernetes.io/unreachable"]))
    assert "DaemonSet" not in answer(tainted({TYPE: "m5.large"}))


@pytest.mark.parametrize("is_affinity", [False, True])
@pytest.mark.parametrize(
    ("key", "labels", "is_named"),
    [(PRESENT, {}, True), (PRESENT, {PRESENT: "false"}, False), ("edge", {}, False)],
)
def test_taint_is_named_beside_the_gpu_label_that_the_plugin_selects(
    report, key, labels, is_named, is_affinity
):
    plugin = plugin_for(WHOLE, nodeSelector={key: "true"})
    if is_affinity:
        term = {"matchExpressions": [{"key": key, "operator": "In", "values": ["true"]}]}
        required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        plugin = plugin_for(WHOLE, affinity={"nodeAffinity": required})

    text = report(tainted(labels), plugin, WHOLE)

    assert (REPELLED in text, "which the node lacks" in text) == (is_named, is_named)


def test_control_plane_is_suspected_only_in_a_cluster_without_workers(report):
    control = plain_node("control") | {"spec": tainted(keys=CONTROL_PLANE)["spec"]}

    assert "control-plane" in report(control, plugin_for(WHOLE), WHOLE)
    assert "control-plane" not in report(control, tainted(), plugin_for(WHOLE), WHOLE)


VGPUS = {"volcano.sh/vgpu-number": 2, "volcano.sh/vgpu-memory": 1024}


@pytest.mark.parametrize(
    ("offered", "missing"), [({}, "number"), ({"volcano.sh/vgpu-number": 10}, "memory")]
)
def test_volcanos_plugin_is_named_for_the_vgpus_that_no_node_offers(report, offered, missing):
    plugin = plugin_for(WHOLE)
    plugin["metadata"]["name"] = "volcano-device-plugin"
    objects = plain_node("a", offered), stored("train", VGPUS)

    text = report(*objects, pod_of(plugin, "a"))

    assert f"no node offers volcano.sh/vgpu-{missing}" in text
    assert f"ml/volcano-device-plugin-x does not advertise volcano.sh/vgpu-{missing}" in text
    assert "Run Volcano's device plugin" in report(*objects)


def test_vgpus_that_a_node_offers_are_called_devices_and_blame_no_plugin(report):
    text = report(plain_node("a", VGPUS), stored("train", VGPUS))

    assert "2 vGPUs" in text
    assert "plugin" not in text
