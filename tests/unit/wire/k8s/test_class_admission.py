"""Class admission defaults apply to manifests, but not to stored pods."""

import json
from typing import Any

from springtide.model.pod import Pod
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource

TOLERATION = {"key": "sandbox", "operator": "Exists"}
GVISOR = {
    "apiVersion": "node.k8s.io/v1",
    "kind": "RuntimeClass",
    "metadata": {"name": "gvisor"},
    "overhead": {"podFixed": {"cpu": "250m", "memory": "120Mi"}},
    "scheduling": {"nodeSelector": {"runtime": "gvisor"}, "tolerations": [TOLERATION]},
}


def read(*documents: dict[str, Any]) -> DecodedInput:
    return decode(
        [InputSource(f"in-{n}", json.dumps(doc).encode()) for n, doc in enumerate(documents)]
    )


def priority(name: str, value: int, **fields: Any) -> dict[str, Any]:
    version = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass"}
    return {**version, "metadata": {"name": name}, "value": value, **fields}


def pod(uid: str = "", **spec: Any) -> dict[str, Any]:
    metadata = {"name": "p", **({"uid": uid} if uid else {})}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def manifest(*documents: dict[str, Any]) -> Pod:
    (only,) = read(*documents).manifests
    return only


def test_priority_class_applies_in_any_input_order() -> None:
    urgent = priority("urgent", 7)
    urgent_pod = pod(priorityClassName="urgent")

    assert manifest(urgent, urgent_pod).spec.priority == 7
    assert manifest(urgent_pod, urgent).spec.priority == 7
    assert manifest(urgent_pod).spec.priority == 0


def test_the_default_class_is_for_pods_without_one() -> None:
    default = priority("usual", 5, globalDefault=True)

    assert manifest(default, pod()).spec.priority == 5
    assert (
        manifest(default, pod(priorityClassName="urgent"), priority("urgent", 7)).spec.priority == 7
    )
    assert manifest(default, pod(priority=3)).spec.priority == 3


def test_a_class_may_forbid_preemption() -> None:
    non_preempting = priority("patient", 7, preemptionPolicy="Never")

    assert not manifest(non_preempting, pod(priorityClassName="patient")).spec.may_preempt
    assert manifest(priority("urgent", 7), pod(priorityClassName="urgent")).spec.may_preempt
    default = priority("usual", 0, preemptionPolicy="Never", globalDefault=True)
    assert not manifest(default, pod()).spec.may_preempt


def test_system_priority_classes_are_built_in_and_may_be_in_the_input() -> None:
    name = "system-node-critical"

    decoded = read(priority(name, 2000001000), pod(priorityClassName=name))

    assert decoded.problems == ()
    assert decoded.manifests[0].spec.priority == 2000001000
    assert manifest(pod(priorityClassName=name)).spec.priority == 2000001000


def test_runtime_class_adds_overhead_selector_and_tolerations() -> None:
    spec = manifest(GVISOR, pod(runtimeClassName="gvisor", nodeSelector={"a": "b"})).spec

    assert [name for name, _ in spec.overhead] == ["cpu", "memory"]
    assert spec.node_selector == (("a", "b"), ("runtime", "gvisor"))
    assert [toleration.key for toleration in spec.tolerations] == ["sandbox"]


def test_workload_pods_get_class_defaults_and_share_one_spec() -> None:
    template = {
        "spec": {
            "containers": [{"name": "main"}],
            "runtimeClassName": "gvisor",
            "priorityClassName": "urgent",
        }
    }
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "d"},
        "spec": {"replicas": 2, "template": template},
    }
    daemon_set = {**deployment, "kind": "DaemonSet", "spec": {"template": template}}

    decoded = read(deployment, daemon_set, GVISOR, priority("urgent", 7))

    first, second = decoded.manifests
    assert first.spec is second.spec
    assert (first.spec.priority, len(first.spec.overhead)) == (7, 2)
    assert decoded.daemon_sets[0].spec.priority == 7


def test_a_stored_pod_is_left_as_it_is() -> None:
    (stored,) = read(GVISOR, pod("uid", runtimeClassName="gvisor")).pods

    assert stored.spec.overhead == ()


def test_a_class_that_is_given_twice_or_cannot_be_read_is_a_problem() -> None:
    broken = {**GVISOR, "overhead": {"podFixed": {"cpu": "much"}}}

    decoded = read(GVISOR, GVISOR, {**broken, "metadata": {"name": "broken"}})

    assert [problem.object for problem in decoded.problems] == [
        "RuntimeClass/gvisor",
        "RuntimeClass/broken",
    ]
    assert decoded.problems[1].field == 'overhead.podFixed["cpu"]'
