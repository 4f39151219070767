"""The DaemonSet pods of a new node."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm
from springtide.base.taints import Taint, Toleration
from springtide.engine.templates.daemon_sets import daemon_sets, expected_daemon_pods, runs_on
from springtide.model.pod import Pod
from springtide.model.workload import DaemonSet
from tests.support.builders.records import node, pod, term


def daemon(name: str = "agent", template: Pod | None = None) -> DaemonSet:
    return DaemonSet(namespace="default", name=name, uid=name, spec=(template or pod()).spec)


def test_a_daemon_runs_where_its_selector_and_affinity_match() -> None:
    gpu_node, cpu_node = node(labels={"kind": "gpu"}), node(labels={"kind": "cpu"})
    selecting = daemon(template=pod(selector={"kind": "gpu"}))
    preferring = daemon(template=pod(terms=(term("kind", "In", "gpu"),)))

    assert [runs_on(selecting, host) for host in (gpu_node, cpu_node)] == [True, False]
    assert [runs_on(preferring, host) for host in (gpu_node, cpu_node)] == [True, False]


@pytest.mark.parametrize(
    ("tolerations", "expected"),
    [([], False), ([Toleration(operator="Exists")], True), ([Toleration(key="gpu")], True)],
)
def test_a_daemon_runs_where_it_tolerates_every_taint(
    tolerations: Sequence[Toleration], *, expected: bool
) -> None:
    tainted = node(taints=[Taint(key="gpu")])

    assert runs_on(daemon(template=pod(tolerations=tolerations)), tainted) is expected


def test_a_soft_taint_keeps_no_daemon_away() -> None:
    assert runs_on(daemon(), node(taints=[Taint(key="gpu", effect="PreferNoSchedule")]))


def test_missing_daemon_pods_are_expected() -> None:
    present = [pod("agent-x", daemon_of="agent"), pod("web")]
    elsewhere = daemon("picky", template=pod(selector={"kind": "gpu"}))

    pods = expected_daemon_pods([daemon("agent"), daemon("proxy"), elsewhere], node("n"), present)

    assert [daemon_pod.name for daemon_pod in pods] == ["proxy-on-n"]


def test_daemon_sets_are_found_by_their_pods_too() -> None:
    declared = daemon("agent")
    running = [
        pod("agent-a", daemon_of="agent", cpu="900m"),
        pod("proxy-a", daemon_of="proxy", cpu="100m"),
        pod("proxy-b", daemon_of="proxy", cpu="200m"),
        pod("web"),
        replace(pod("gone", daemon_of="old"), phase="Failed"),
    ]

    discovered = daemon_sets([declared], running)

    assert [daemon_set.name for daemon_set in discovered] == ["agent", "proxy"]
    assert discovered[0] is declared
    assert discovered[1].spec == running[1].spec


def bound_to(name: str, *expressions: NodeSelectorRequirement) -> tuple[NodeSelectorTerm, ...]:
    field = NodeSelectorRequirement(key="metadata.name", operator="In", values=(name,))
    return (NodeSelectorTerm(expressions=expressions, fields=(field,)),)


def test_a_daemon_set_found_by_a_pod_is_not_bound_to_that_pods_node() -> None:
    running = pod("proxy-a", daemon_of="proxy", terms=bound_to("a"))

    (daemon_set,) = daemon_sets([], [running])

    assert daemon_set.spec.required_node_terms is None
    assert runs_on(daemon_set, node("b"))


def test_daemon_set_found_by_a_pod_keeps_its_other_requirements() -> None:
    on_gpu = NodeSelectorRequirement(key="kind", operator="In", values=("gpu",))
    running = pod("proxy-a", daemon_of="proxy", terms=bound_to("a", on_gpu))

    (daemon_set,) = daemon_sets([], [running])

    assert runs_on(daemon_set, node("b", labels={"kind": "gpu"}))
    assert not runs_on(daemon_set, node("b"))
