"""The checker and the costs of the autoscaler's churn test, on constructed histories."""

import subprocess
import sys
from copy import deepcopy
from pathlib import Path

import pytest

from tests.e2e.support.autoscaler.churn.checker import violations
from tests.e2e.support.autoscaler.churn.costs import Costs, costs, minimum_nodes
from tests.e2e.support.autoscaler.churn.history import (
    CONSUME,
    DRAIN_TAINT,
    HELD_TAINT,
    ORDERED,
    REPLACEMENT,
    RETIRED_TAINT,
    Event,
    in_commit_order,
    phase_end,
    replay,
    scale_up,
)
from tests.e2e.support.autoscaler.churn.workload import (
    BOOKING_LABEL,
    DIFFERENCES,
    GPU,
    NIC,
    POOL,
    RESERVED,
    TEMPLATES,
    ZONE,
    Difference,
    Phase,
    generate,
)

ROOT = Path(__file__).parents[3]


class Script:
    """Builds a history. `time_s` is the time of the next events."""

    def __init__(self):
        self.history, self.objects, self.time_s = [], {}, 0.0

    def emit(self, event_type, item):
        self.objects[item["metadata"]["name"]] = item
        self.history.append(Event(self.time_s, event_type, deepcopy(item)))

    def buy(self, *names, group="gpu-a", ordered_s=None):
        for name in names:
            node = deepcopy(TEMPLATES[group]) | {"spec": {}}
            node["metadata"]["name"] = name
            if ordered_s is not None:
                node["metadata"]["annotations"] = {ORDERED: str(ordered_s)}
            self.emit("ADDED", node)

    def change(self, name, *path, **fields):
        part = self.objects[name]
        for key in path:
            part = part[key]
        part.update(fields)
        self.emit("MODIFIED", self.objects[name])

    def create(self, name, gpus=1, *, on=None, selector=(), spec=None):
        """The owner of `web-1` is `web`."""
        limits = {"cpu": str(2 * gpus), GPU: str(gpus)}
        spec = spec or {
            "nodeSelector": {POOL: "gpu", **dict(selector)},
            "containers": [{"resources": {"limits": limits}}],
        }
        metadata = {"name": name, "ownerReferences": [{"name": name.partition("-")[0]}]}
        pod = {"kind": "Pod", "metadata": metadata, "spec": spec, "status": {"phase": "Pending"}}
        self.emit("ADDED", pod)
        if on:
            self.bind(name, on)

    def bind(self, pod, node):
        self.objects[pod]["spec"]["nodeName"] = node
        self.change(pod, "status", phase="Running")

    def drain(self, node, pod):
        self.change(node, "spec", taints=[{"key": DRAIN_TAINT}])
        self.change(pod, "status", conditions=[{"reason": "EvictionByEvictionAPI"}])
        self.delete(pod)

    def delete(self, *names):
        for name in names:
            self.emit("DELETED", self.objects[name])

    def end_phase(self):
        self.emit("ENDED", {"kind": "Phase", "metadata": {"name": "p"}})

    def cluster(self):
        return list(replay(self.history))[-1][1]

    def finish(self):
        """End the phase, delete everything, and return the violations."""
        self.end_phase()
        cluster = self.cluster()
        self.delete(*cluster.pods, *cluster.nodes)
        self.end_phase()
        return violations(self.history)


@pytest.fixture
def script():
    """Nodes `a` and `b`, each with a pod of one GPU."""
    script = Script()
    script.buy("a", "b")
    script.create("web-1", on="a")
    script.create("web-2", on="b")
    return script


@pytest.mark.exhaustive
def test_checker_imports_nothing_from_the_product():
    modules = [f"tests.e2e.support.autoscaler.churn.{name}" for name in ("checker", "costs")]
    code = f"import sys, {', '.join(modules)}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True).split()
    assert modules[0] in loaded
    assert [name for name in loaded if name.startswith("springtide")] == []


def test_seed_determines_the_workload():
    assert generate(1) == generate(1) != generate(2)


def test_consolidation_onto_an_existing_node_is_no_violation(script):
    script.drain("a", "web-1")
    script.create("web-3", on="b")
    script.delete("a")
    assert script.finish() == []


def test_pending_pod_that_fits_a_new_node_is_reported(script):
    script.create("large-1", 8)
    script.create("oversized-1", 9)
    assert script.finish() == ["pod large-1 can run, but does not after phase p"]


@pytest.mark.parametrize("kind", DIFFERENCES)
@pytest.mark.parametrize(("size", "can_run"), [(7, True), (8, False)])
def test_pod_that_needs_one_node_can_run_only_if_that_node_has_room(script, kind, size, can_run):
    difference = Difference(kind, "gpu-a", size, 1)
    for section, parts in difference.node_patch("a").items():
        for part, fields in parts.items():
            script.change("a", section, part, **fields)
    *storage, deployment = difference.objects("a")
    for item in storage:
        script.emit("ADDED", item)
    script.create("picky-1", spec=deployment["spec"]["template"]["spec"])
    assert script.finish() == ["pod picky-1 can run, but does not after phase p"] * can_run


def test_useless_node_with_a_right_template_is_reported(script):
    script.change("a", "metadata", "labels", **{RESERVED: "true"})
    script.buy("c", group="gpu-b")
    script.end_phase()
    script.create("later-1", on="c")
    assert script.finish() == ["node c is useless, although the template of gpu-b is right"]


@pytest.mark.parametrize(
    ("path", "key"), [(("metadata", "labels"), RESERVED), (("status", "allocatable"), NIC)]
)
def test_second_useless_node_of_a_wrong_template_is_reported(script, path, key):
    script.change("a", *path, **{key: "1"})
    script.buy("c")
    script.delete("c")
    script.end_phase()
    script.buy("d")
    assert script.finish() == ["node d is useless, like c before it"]


def test_eviction_from_a_node_that_reopens_is_reported(script):
    script.drain("a", "web-1")
    script.create("web-3", on="b")
    script.change("a", "spec", taints=[])
    assert script.finish() == ["node a stayed after the eviction of web-1"]


def test_purchase_for_the_replacement_of_an_evicted_pod_is_reported(script):
    script.drain("a", "web-1")
    script.create("web-3")
    script.buy("c")
    script.delete("a")
    script.bind("web-3", "c")
    assert script.finish() == ["node a was drained, and then c was bought for web-3"]


@pytest.mark.parametrize(
    ("gpus", "ordered_s", "is_reported"),
    [(8, 5, False), (8, 10, True), (8, 15, True), (8, None, True), (2, 5, True)],
)
def test_only_a_node_ordered_before_the_drain_for_a_pod_without_room_is_excused(
    script, gpus, ordered_s, is_reported
):
    script.create("large-1", gpus)
    script.time_s = 10
    script.drain("a", "web-1")
    script.create("web-3", on="b")
    script.time_s = 20
    script.delete("a")
    script.buy("c", ordered_s=ordered_s)
    script.bind("large-1", "c")
    assert (
        script.finish() == ["node a was drained, and then c was bought for large-1"] * is_reported
    )


def test_purchase_for_a_pod_that_was_pending_at_a_removal_is_reported(script):
    script.delete("web-1")
    script.create("large-1", 8)
    script.delete("a")
    script.create("later-1", 8)
    script.buy("c", "d")
    script.bind("large-1", "c")
    script.bind("later-1", "d")
    assert script.finish() == ["node a was drained, and then c was bought for large-1"]


def test_node_at_the_end_is_reported(script):
    script.delete("web-1", "web-2", "a")
    script.end_phase()
    assert violations(script.history) == ["node b is left at the end"]


def test_watches_are_merged_by_resource_version():
    events = [
        Event(time_s, "ADDED", {"metadata": {"resourceVersion": version}})
        for time_s, version in ((1, "10"), (2, "9"), (3, "11"))
    ]
    merged = [(event.version, event.time_s) for event in in_commit_order(events)]
    assert merged == [(9, 2), (10, 2), (11, 3)]


@pytest.mark.parametrize(
    ("sizes", "expected"),
    [((), 0), ((5, 5, 5), 3), ((3, 3, 2, 2, 2, 4), 2), ((3,) * 5, 3), ((9, 1), 1)],
    ids=["empty", "above the total size", "below first fit", "with gaps", "oversized"],
)
def test_minimum_is_the_best_packing(sizes, expected):
    script = Script()
    script.buy("a")
    for index, size in enumerate(sizes):
        script.create(f"pod-{index}", size)
    assert minimum_nodes(script.cluster(), "gpu") == expected


def test_minimum_respects_zones_and_pinned_pods(script):
    script.create("zonal-1", selector={ZONE: "zone-b"})
    assert minimum_nodes(script.cluster(), "gpu") == 1
    script.change("a", "metadata", "labels", **{RESERVED: "true"})
    for index in range(5):
        script.create(f"picky-{index}", 4, selector={RESERVED: "true"})
    assert minimum_nodes(script.cluster(), "gpu") == 2


def test_costs_integrate_excess_nodes_and_pending_pods(script):
    script.time_s = 10
    script.drain("a", "web-1")
    script.create("web-3")
    script.time_s = 12
    script.bind("web-3", "b")
    script.delete("a")
    script.time_s = 20
    script.create("large-1", 8)
    script.time_s = 25
    script.end_phase()
    assert costs(script.history) == Costs(
        minimum_node_s=30, excess_node_s=12, pending_s=7, evictions=1
    )


def provision(script, name):
    status = {"conditions": [{"type": "Provisioned", "status": "True"}]}
    request = {"kind": "ProvisioningRequest", "metadata": {"name": name}, "status": status}
    request["spec"] = {"podSets": []}
    script.emit("ADDED", request)


def test_provisioned_job_that_waits_for_a_new_node_is_reported(script):
    provision(script, "train")
    script.create("train-1", 8)
    script.change("train-1", "metadata", annotations={CONSUME: "train"})
    script.change("train-1", "status", conditions=[{"reason": "Unschedulable"}])
    script.end_phase()
    script.buy("c")
    script.bind("train-1", "c")
    assert "request train was provisioned, and then c was bought for it" in script.finish()


def test_node_for_a_job_that_had_room_is_reported(script):
    script.end_phase()
    provision(script, "train")
    script.buy("c")
    script.create("train-1", 7, on="c")
    assert script.finish() == ["phase p bought 1 GPU nodes where 0 are enough"]


GROWTH = "group gpu-a grew at 3 without a pending pod, request or buffer"


@pytest.mark.parametrize(("waited_s", "is_reported"), [(1, False), (3, True)])
def test_growth_after_the_last_pod_was_bound_is_reported(script, waited_s, is_reported):
    script.create("web-3")
    script.bind("web-3", "a")
    script.history.append(scale_up("gpu-a", waited_s, 0))
    assert script.finish() == [GROWTH] * is_reported


@pytest.mark.parametrize("scale_ups", [1, 2])
def test_pod_that_fits_no_new_node_excuses_one_trial(script, scale_ups):
    script.change("a", "metadata", "labels", **{RESERVED: "true"})
    script.create("picky-1", 8, selector={RESERVED: "true"})
    script.history += [scale_up("gpu-a", 3, 0)] * scale_ups
    assert script.finish() == [GROWTH] * (scale_ups - 1)


@pytest.mark.parametrize(("deleted_s", "is_reported"), [(2, False), (0, True)])
def test_deleted_pod_excuses_a_trial_for_one_loop(script, deleted_s, is_reported):
    script.change("a", "metadata", "labels", **{RESERVED: "true"})
    script.create("picky-1", 8, selector={RESERVED: "true"})
    script.delete("picky-1")
    script.history[-1] = script.history[-1]._replace(time_s=deleted_s)
    script.history.append(scale_up("gpu-a", 3, 0))
    assert script.finish() == [GROWTH] * is_reported


@pytest.mark.parametrize("is_early", [False, True])
def test_replacement_that_is_drained_before_its_time_is_reported(script, is_early):
    node = deepcopy(script.objects["a"])
    node["metadata"] |= {"name": "c", "annotations": {REPLACEMENT: "true"}}
    script.emit("ADDED", node)
    if not is_early:
        script.change("a", "spec", taints=[{"key": RETIRED_TAINT}])
    script.change("c", "spec", taints=[{"key": DRAIN_TAINT}])
    assert script.finish() == ["node c was drained before it had replaced another"] * is_early


def test_marks_that_nothing_needs_are_reported(script):
    script.change("a", "metadata", "labels", **{BOOKING_LABEL: "v1-x"})
    script.change("b", "spec", taints=[{"key": HELD_TAINT}])
    assert script.finish() == [
        "node a has the booking v1-x, but its pods select []",
        "node b is held for nothing after phase p",
    ]


def test_job_that_waits_while_one_group_fails_is_reported(script):
    script.emit("ADDED", {"kind": "Job", "metadata": {"name": "train"}, "spec": {"suspend": True}})
    script.history.append(phase_end(Phase("outage", 0, failing_group="gpu-a"), 0, 0))
    script.delete("train")
    assert script.finish() == [
        "job train has no capacity after phase outage, in which only gpu-a failed"
    ]
