"""Building a cluster snapshot drops nothing silently and isolates invalid objects."""

import json
from typing import Any

import pytest

from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import InvalidInputError, PlanRequest, run
from springtide.model.node_group import UNRANKED
from springtide.state.assemble import assemble
from springtide.state.registry import PlacementPolicies, build_families
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock

REGISTRATION = "hami.io/node-nvidia-register"
CARD = {"id": "GPU-a", "count": 10, "devmem": 24576, "devcore": 100, "type": "NVIDIA-A10"}
HEALTHY = {**CARD, "mode": "hami-core", "health": True}
Json = dict[str, Any]


def node(name: str, registration: object = None) -> Json:
    annotations = {} if registration is None else {REGISTRATION: json.dumps(registration)}
    amounts = {"cpu": "8", "memory": "64Gi", "pods": "110"}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "annotations": annotations},
        "status": {"allocatable": amounts, "capacity": amounts},
    }


def pod(name: str, *, uid: str = "", memory: str = "1000", **spec: object) -> Json:
    limits = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": memory}
    container = {"name": "main", "resources": {"limits": limits, "requests": limits}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "team", "uid": uid or f"uid-{name}"},
        "spec": {"containers": [container], **spec},
        "status": {"phase": "Pending"},
    }


def running_pod(name: str, node_name: str, allocation: str, **metadata: object) -> Json:
    obj = pod(name, nodeName=node_name)
    obj["metadata"] |= {
        "annotations": {
            "hami.io/vgpu-node": node_name,
            "hami.io/vgpu-devices-allocated": allocation,
        },
        **metadata,
    }
    obj["status"]["phase"] = "Running"
    return obj


def sources(*objects: Json) -> list[InputSource]:
    items = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
    return [InputSource("cluster.json", json.dumps(items).encode())]


def snapshot_of(*objects: Json) -> ClusterSnapshot:
    return assemble(decode(sources(*objects)), build_families(None, PlacementPolicies()))


def plan(*inputs: InputSource) -> PlanReport:
    return run(decode(list(inputs)), PlanRequest(), clock=FixedClock(), rng=FirstRng())


def test_a_malformed_registration_closes_its_node_and_no_other() -> None:
    broken = node("broken", [{**HEALTHY, "count": "ten"}])

    snapshot = snapshot_of(broken, node("sound", [HEALTHY]), pod("p"))

    (problem,) = snapshot.problems
    assert (problem.source, problem.object) == ("cluster.json", "Node/broken")
    assert '[0].count is the string "ten"' in problem.message
    report = plan(*sources(broken, node("sound", [HEALTHY]), pod("p")))
    assert [(fit.pod, fit.node) for fit in report.fitting] == [("team/p", "sound")]


def test_an_unreadable_allocation_closes_its_node_until_the_pod_ends() -> None:
    malformed = running_pod("odd", "n1", "GPU-a,NVIDIA,abc,0:;")
    nodes = (node("n1", [HEALTHY]), node("n2", [{**HEALTHY, "id": "GPU-b"}]))

    report = plan(*sources(*nodes, malformed, pod("p")))

    assert [(fit.pod, fit.node) for fit in report.fitting] == [("team/p", "n2")]
    alone = plan(*sources(nodes[0], malformed, pod("p")))
    assert "device allocation of pod team/odd unreadable" in alone.stuck[0].message
    ended = {**malformed, "status": {"phase": "Succeeded"}}
    assert [fit.node for fit in plan(*sources(nodes[0], ended, pod("p"))).fitting] == ["n1"]


def test_a_pod_that_runs_elsewhere_is_not_charged_to_its_annotated_node() -> None:
    stray = running_pod("stray", "n1", "GPU-a,NVIDIA,24000,0:;")
    stray["spec"]["nodeName"] = "n2"

    snapshot = snapshot_of(node("n1", [HEALTHY]), node("n2", [{**HEALTHY, "id": "GPU-b"}]), stray)

    assert not snapshot.ledger.devices["NVIDIA"].memory_used.any()
    assert snapshot.ledger.holdings["uid-stray"].row == snapshot.ledger.rows["n2"]


def test_a_pod_that_is_being_deleted_holds_its_cards_until_it_has_ended() -> None:
    terminating = running_pod(
        "going", "n1", "GPU-a,NVIDIA,24000,0:;", deletionTimestamp="2026-01-01T00:00:00Z"
    )
    ended = {**terminating, "status": {"phase": "Succeeded"}}

    while_terminating, after = (
        snapshot_of(node("n1", [HEALTHY]), obj) for obj in (terminating, ended)
    )

    assert while_terminating.ledger.devices["NVIDIA"].memory_used[0].tolist() == [24000]
    assert not after.ledger.devices["NVIDIA"].memory_used.any()


def test_a_pod_being_bound_holds_its_cards_and_one_that_fell_back_does_not() -> None:
    stale = running_pod("stale", "n1", "GPU-a,NVIDIA,24000,0:;")
    inflight = running_pod("inflight", "n1", "GPU-b,NVIDIA,24000,0:;")
    for obj, phase in ((stale, "failed"), (inflight, "allocating")):
        del obj["spec"]["nodeName"]
        obj["status"]["phase"] = "Pending"
        obj["metadata"]["annotations"]["hami.io/bind-phase"] = phase

    snapshot = snapshot_of(node("n1", [HEALTHY, {**HEALTHY, "id": "GPU-b"}]), stale, inflight)

    assert snapshot.ledger.devices["NVIDIA"].memory_used[0].tolist() == [0, 24000]
    assert [pending.name for pending in snapshot.pending] == ["stale"]
    objects = (node("n1", [HEALTHY, {**HEALTHY, "id": "GPU-b"}]), inflight)
    report = plan(*sources(*objects, pod("p1", memory="20000"), pod("p2", memory="20000")))
    assert [fit.pod for fit in report.fitting] == ["team/p1"]
    assert [stuck.pods for stuck in report.stuck] == [("team/p2",)]


def test_two_pods_with_one_uid_are_both_planned_for() -> None:
    snapshot = snapshot_of(node("n1", [HEALTHY]), pod("a", uid="same"), pod("b", uid="same"))

    assert [pending.name for pending in snapshot.pending] == ["a", "b"]
    assert len({pending.uid for pending in snapshot.pending}) == 2
    assert [problem.field for problem in snapshot.problems] == ["metadata.uid"]


def nominated(name: str, node_name: str) -> Json:
    obj = pod(name)
    obj["status"] |= {
        "nominatedNodeName": node_name,
        "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}],
    }
    obj["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "6"}}
    return obj


def test_node_is_reserved_for_its_nominated_pod() -> None:
    other = pod("other")
    other["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "4"}}

    report = plan(*sources(node("n1"), nominated("first", "n1"), other))

    assert report.pending == 1
    assert [(blocked.pod, blocked.reason) for blocked in report.apart] == [
        ("team/first", "is nominated to node n1")
    ]
    (stuck,) = report.stuck
    assert stuck.pods == ("team/other",)
    assert stuck.message.startswith("0/1 nodes are available: 1 Insufficient cpu. ")


def test_pod_nominated_to_a_deleted_node_is_planned() -> None:
    report = plan(*sources(node("n1"), nominated("first", "gone")))

    assert [(fit.pod, fit.node) for fit in report.fitting] == [("team/first", "n1")]
    assert report.apart == ()


def test_possible_preemption_is_reported_but_not_planned() -> None:
    low = pod("low", nodeName="n1", priority=1)
    low["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "6"}}
    nominee = nominated("kept", "n1")
    nominee["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1"}}
    high = pod("high", priority=5)
    high["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "5"}}

    report = plan(*sources(node("n1"), low, nominee, high))

    (stuck,) = report.stuck
    assert stuck.pods == ("team/high",)
    assert stuck.message == (
        "0/1 nodes are available: 1 Insufficient cpu. preemption: found a potential placement "
        "for pod on node n1, preempting 1 victims"
    )


def test_disruption_budget_changes_the_reported_preemption_node() -> None:
    running = []
    for name, priority, node_name in (("a", 1, "n1"), ("b", 2, "n2")):
        obj = pod(name, nodeName=node_name, priority=priority)
        obj["metadata"]["labels"] = {"app": name}
        obj["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "8"}}
        running.append(obj)
    high = pod("high", priority=5)
    high["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "5"}}
    budget = {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "a", "namespace": "team"},
        "spec": {"selector": {"matchLabels": {"app": "a"}}},
    }
    nodes = (node("n1"), node("n2"))

    preempted_nodes = [
        plan(*sources(*nodes, *running, high, *budgets)).stuck[0].message.split()[-4]
        for budgets in ((), (budget,))
    ]

    assert preempted_nodes == ["n1,", "n2,"]


def test_gated_terminating_and_daemon_set_pods_are_blocked() -> None:
    gated = pod("gated", schedulingGates=[{"name": "later"}])
    terminating = pod("leaving")
    terminating["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    daemon = pod("daemon")
    daemon["metadata"]["ownerReferences"] = [
        {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "d", "uid": "d", "controller": True}
    ]

    snapshot = snapshot_of(gated, terminating, daemon)

    assert snapshot.pending == ()
    assert {blocked.name: reason for blocked, reason in snapshot.blocked} == {
        "gated": "is blocked by scheduling gates: later",
        "leaving": "is being deleted",
        "daemon": "is a DaemonSet pod, which new nodes do not help",
    }


def test_a_manifest_that_admission_would_deny_is_not_called_schedulable() -> None:
    manifest = pod("x")
    del manifest["metadata"]["uid"], manifest["status"]
    limits = {"nvidia.com/gpu": "1", "nvidia.com/gpumem-percentage": "150"}
    manifest["spec"]["containers"][0]["resources"] = {"limits": limits}

    report = plan(*sources(node("n1", [HEALTHY]), manifest))

    assert not report.is_satisfied
    assert "would be denied at admission: invalid nvidia.com/gpumem-percentage value 150" in (
        report.apart[0].reason
    )


def test_a_profile_of_an_unknown_vendor_is_left_out() -> None:
    profile = {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "DeviceProfile",
        "metadata": {"name": "odd"},
        "spec": {
            "nodeSelector": {"matchLabels": {"a": "b"}},
            "devices": [
                {"vendor": "Nvdia", "count": 1, "slots": 1, "memoryMiB": 1, "type": "NVIDIA-X"}
            ],
        },
    }

    report = plan(InputSource("profile.json", json.dumps(profile).encode()))

    problem, _no_cluster = report.problems
    assert (problem.source, problem.object) == ("profile.json", "DeviceProfile/odd")
    assert problem.field == "spec.devices[].vendor"
    assert "'Nvdia' is not known; use one of NVIDIA" in problem.message


@pytest.mark.parametrize(
    ("section", "message"),
    [
        ("nvidia: {memoryFactor: two}", "nvidia.memoryFactor: expected `int`, got `str`"),
        (
            "nvidia: {resourceCountName: 5}",
            "nvidia.resourceCountName: expected `str`, got `int`",
        ),
    ],
)
def test_mistyped_device_configuration_is_rejected_with_its_field(
    section: str, message: str
) -> None:
    with pytest.raises(InvalidInputError, match=r"device-config\.yaml") as raised:
        plan(InputSource("device-config.yaml", section.encode()))

    assert message in str(raised.value)


def test_a_node_that_two_groups_claim_is_counted_once() -> None:
    groups = [
        {"name": name, "maxSize": 3, "nodeSelector": {"matchLabels": {"pool": "x"}}}
        for name in ("first", "second")
    ]
    document = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": groups}
    shared = node("n1")
    shared["metadata"]["labels"] = {"pool": "x"}

    report = plan(*sources(shared), InputSource("groups.json", json.dumps(document).encode()))

    assert [(group.name, group.size_before) for group in report.groups] == [
        ("first", 1),
        ("second", 0),
    ]
    (problem,) = report.problems
    assert (problem.source, problem.object) == ("groups.json", "NodeGroup/second")
    assert "already belongs to first" in problem.message


def test_config_map_priorities_override_group_priorities() -> None:
    template = {"capacity": {"cpu": "4"}}
    group_specs = [
        {"name": name, "maxSize": 1, "priority": 3, "template": template} for name in "ab"
    ]
    groups = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": group_specs}
    metadata = {"name": "cluster-autoscaler-priority-expander", "namespace": "kube-system"}
    rules = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata,
        "data": {"priorities": "10:\n- a\n"},
    }

    snapshot = snapshot_of(groups, rules)

    assert [item.group.priority for item in snapshot.groups] == [10, UNRANKED]
