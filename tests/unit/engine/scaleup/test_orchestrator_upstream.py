"""Cluster Autoscaler's scale-up cases.

Provider failures are omitted, because they happen after the decision. Group health is an input.
All-or-nothing follows recording su-0064: no reason is reported when not all pods fit, but one is
when limits cap an option.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from springtide.base.selectors import parse_selector
from springtide.base.taints import Taint, Toleration
from springtide.engine.scaleup.decision import ALL_OR_NOTHING, ScaleUpDecision
from springtide.engine.scaleup.events import not_triggered_message
from springtide.engine.scaleup.inputs import CandidateGroup, ScaleUpInput, ScaleUpLimits
from springtide.engine.scaleup.min_size import enforce_min_sizes
from springtide.engine.scaleup.quotas import CapacityQuota, build_tracker
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from tests.support.builders.records import node, pod, replicas
from tests.unit.engine.scaleup.harness import (
    BALANCING,
    candidate,
    counts,
    names,
    quota,
    run_decision,
    sizes,
)

GPU = "example.com/gpu"
GPU_TAINT = Taint(key="gpu", value="present", effect="NoSchedule")
GPU_TOLERATION = Toleration(key="gpu", operator="Exists", effect="NoSchedule")
NOT_READY = Rejection(rule=LIMIT, reasons=("not ready for scale-up",))
BALANCED = {"similarity": BALANCING.similarity}
EXCEEDED = 'exceeded quota: "cluster-wide", resources: '


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """One upstream case, with the results that upstream checks."""

    groups: Sequence[CandidateGroup]
    pending: Sequence[Pod]
    existing: Sequence[Node] = ()
    choose: str = ""
    bounds: ScaleUpLimits = ScaleUpLimits()
    option_args: Mapping[str, Any] = {}
    new_sizes: Mapping[str, int]
    options: Mapping[str, int] | None = None
    triggered: int | None = None
    awaiting: Sequence[str] = ()
    remaining: Sequence[str] = ()
    skipped: Mapping[str, str] = {}

    def decide(self) -> ScaleUpDecision:
        """Return the decision on the case."""
        return run_decision(
            self.groups,
            self.pending,
            existing=self.existing,
            choose=self.choose,
            bounds=self.bounds,
            **self.option_args,
        )


def gpu_node(count: int) -> Node:
    return node(cpu=16, others={GPU: count} if count else None, taints=[GPU_TAINT] if count else ())


def gpu_pod(count: int, *, cpu: str = "1m") -> Pod:
    return pod("p", cpu=cpu, others={GPU: count}, tolerations=[GPU_TOLERATION])


def limited(**cores: int) -> ScaleUpLimits:
    """Return quotas of cores, each of the nodes of one group or, as `all`, of the cluster."""
    return ScaleUpLimits(
        quotas=tuple(
            CapacityQuota(
                name=name,
                limits=(("cpu", limit),),
                selector=None if name == "all" else parse_selector(f"pool={name}"),
            )
            for name, limit in cores.items()
        )
    )


TWO_OF_TWO_CORES = [node(cpu=2, labels={"pool": name}) for name in ("ng1", "ng2")]
TWO_GROUPS = [candidate("ng1", node(cpu=2)), candidate("ng2", node(cpu=2))]
SIXTEEN_CORES = node(cpu=16)
WHOLE = candidate("ng2", node(cpu=1, memory=1000), size=0, max_size=5, is_zero_or_max=True)
EMPTY_NODES = [node(cpu=0, memory=0), node(cpu=0, memory=0)]

ROWS = {
    "the group that is large enough": Row(
        groups=[candidate("ng1", node(cpu="100m")), candidate("ng2", node(cpu=1))],
        pending=[pod("p", cpu="500m")],
        new_sizes={"ng2": 2},
        triggered=1,
    ),
    "helped, waiting and left": Row(
        groups=[
            candidate("ng1", node(cpu="100m", memory=1000)),
            candidate("ng2", node(cpu=1, memory=100)),
        ],
        pending=[pod("fits", cpu="900m"), pod("huge", cpu=2), pod("heavy", memory=200)],
        choose="ng2",
        new_sizes={"ng2": 2},
        triggered=1,
        awaiting=["heavy"],
        remaining=["huge"],
    ),
    "cores of the cluster": Row(
        groups=[candidate("ng1", node(cpu=2)), candidate("ng2", node(cpu=4))],
        pending=replicas(2, pod("p", cpu=2)),
        existing=[node(cpu=2), node(cpu=4)],
        choose="ng1",
        bounds=quota(cpu=9),
        new_sizes={"ng1": 2},
        options={"ng1": 2},
        triggered=2,
        skipped={"ng2": f"{EXCEEDED}cpu"},
    ),
    "nodes of no group count too": Row(
        groups=[candidate("ng1", node(cpu=2))],
        pending=replicas(2, pod("p", cpu=2)),
        existing=[node(cpu=2), node(cpu=4)],
        bounds=quota(cpu=9),
        new_sizes={"ng1": 2},
        triggered=2,
    ),
    "memory of the cluster": Row(
        groups=[candidate("ng1", node(cpu=2, memory=100))],
        pending=replicas(3, pod("p", cpu=2, memory=100)),
        existing=[node(cpu=2, memory=100), node(cpu=4, memory=1000)],
        bounds=quota(memory=1300),
        new_sizes={"ng1": 3},
        options={"ng1": 3},
    ),
    "quotas leave both a node": Row(
        groups=TWO_GROUPS,
        pending=[pod("p", cpu=1)],
        existing=TWO_OF_TWO_CORES,
        bounds=limited(all=8, ng2=4),
        new_sizes={"ng1": 2},
        options={"ng1": 1, "ng2": 1},
    ),
    "a quota leaves one of them none": Row(
        groups=TWO_GROUPS,
        pending=[pod("p", cpu=1)],
        existing=TWO_OF_TWO_CORES,
        bounds=limited(ng2=2),
        new_sizes={"ng1": 2},
        options={"ng1": 1},
        skipped={"ng2": 'exceeded quota: "ng2", resources: cpu'},
    ),
    "quotas allow no node": Row(
        groups=TWO_GROUPS,
        pending=[pod("p", cpu=1)],
        existing=TWO_OF_TWO_CORES,
        bounds=limited(ng1=2, ng2=2),
        new_sizes={},
        options={},
        remaining=["p"],
        skipped={name: f'exceeded quota: "{name}", resources: cpu' for name in ("ng1", "ng2")},
    ),
    "a quota of one group cuts its growth": Row(
        groups=TWO_GROUPS[:1],
        pending=replicas(3, pod("p", cpu=2)),
        existing=TWO_OF_TWO_CORES[:1],
        bounds=limited(ng1=6),
        new_sizes={"ng1": 3},
        options={"ng1": 3},
    ),
    "similar groups share": Row(
        groups=[candidate("ng1", node(cpu="1500m")), candidate("ng2", node(cpu="1500m"))],
        pending=replicas(2, pod("p", cpu="1400m")),
        option_args=BALANCED,
        new_sizes={"ng1": 2, "ng2": 2},
    ),
    "nodes of the cluster": Row(
        groups=[candidate("ng1", node(cpu="100m")), candidate("ng2", node(cpu=4))],
        pending=replicas(3, pod("p", cpu=4)),
        existing=[node(cpu="100m"), node(cpu=4)],
        bounds=ScaleUpLimits(nodes_total_max=3),
        new_sizes={"ng2": 2},
    ),
    "a pod that tolerates devices may use both": Row(
        groups=[candidate("gpu-pool", gpu_node(1)), candidate("std-pool", gpu_node(0))],
        pending=[pod("p", cpu=2, tolerations=[GPU_TOLERATION])],
        choose="std-pool",
        new_sizes={"std-pool": 2},
        options={"gpu-pool": 1, "std-pool": 1},
    ),
    "pod with a device request": Row(
        groups=[candidate("gpu-pool", gpu_node(1)), candidate("std-pool", gpu_node(0))],
        pending=[gpu_pod(1, cpu="2")],
        new_sizes={"gpu-pool": 2},
        options={"gpu-pool": 1},
    ),
    "devices a node": Row(
        groups=[
            *(candidate(f"gpu-{count}", gpu_node(count)) for count in (1, 2, 4)),
            candidate("std", gpu_node(0)),
        ],
        pending=replicas(3, gpu_pod(1)),
        choose="gpu-1",
        new_sizes={"gpu-1": 4},
        options={"gpu-1": 3, "gpu-2": 2, "gpu-4": 1},
    ),
    "all or nothing": Row(
        groups=[candidate("ng1", node(cpu=1))],
        pending=replicas(11, pod("p", cpu=1)),
        option_args={"is_all_or_nothing": True},
        new_sizes={},
        options={},
    ),
    "a group of all or none": Row(
        groups=[candidate("ng1", node(cpu="100m")), WHOLE],
        pending=[pod("p", cpu=1, memory=1000)],
        new_sizes={"ng2": 5},
        options={"ng2": 5},
    ),
    "groups of all or none share nothing": Row(
        groups=[
            candidate("ng2", node(cpu=1), size=0, max_size=5, is_zero_or_max=True),
            candidate("ng3", node(cpu=1), size=0, max_size=4, is_zero_or_max=True),
        ],
        pending=replicas(4, pod("p", cpu=1)),
        choose="ng3",
        option_args=BALANCED,
        new_sizes={"ng3": 4},
    ),
    "all or none and cores": Row(
        groups=[WHOLE],
        pending=[pod("p", cpu=1)],
        existing=EMPTY_NODES,
        bounds=quota(cpu=3),
        new_sizes={},
        remaining=["p"],
        skipped={"ng2": f"{EXCEEDED}cpu"},
    ),
    "all or none and memory": Row(
        groups=[WHOLE],
        pending=[pod("p", cpu=1)],
        existing=EMPTY_NODES,
        bounds=quota(memory=3000),
        new_sizes={},
        remaining=["p"],
        skipped={"ng2": f"{EXCEEDED}memory"},
    ),
    "all or none and nodes": Row(
        groups=[WHOLE],
        pending=[pod("p", cpu=1)],
        existing=EMPTY_NODES,
        bounds=ScaleUpLimits(nodes_total_max=5),
        new_sizes={},
        remaining=["p"],
        skipped={"ng2": "atomic scale-up exceeds cluster node count limit"},
    ),
    "full and larger groups get none": Row(
        groups=[
            candidate("ng1", node(cpu="100m"), size=1, max_size=1),
            candidate("ng2", node(cpu="100m"), size=1, max_size=2),
            candidate("ng3", node(cpu="100m"), size=1, max_size=5),
            candidate("ng4", node(cpu="100m"), size=3, max_size=5),
        ],
        pending=replicas(2, pod("p", cpu="80m")),
        option_args=BALANCED,
        new_sizes={"ng2": 2, "ng3": 2},
        skipped={"ng1": "max node group size reached"},
    ),
    "a group that is not healthy": Row(
        groups=[candidate("ng1", node(cpu=1), blocked_by=NOT_READY)],
        pending=[pod("p", cpu="500m")],
        new_sizes={},
        options={},
        remaining=["p"],
        skipped={"ng1": "not ready for scale-up"},
    ),
    "a selector that nothing matches": Row(
        groups=[candidate("ng1", node(cpu=1))],
        pending=[pod("p", cpu="500m", selector={"nothing": "matches"})],
        new_sizes={},
        options={},
        remaining=["p"],
    ),
}


@pytest.mark.sampled
@pytest.mark.parametrize("row", ROWS.values(), ids=ROWS.keys())
def test_decisions_match_upstream(row: Row) -> None:
    decision = row.decide()

    assert sizes(decision) == row.new_sizes
    assert row.options is None or dict(counts(decision)) == row.options
    assert row.triggered in {None, len(decision.triggered)}
    assert names(decision.awaiting) == [*row.awaiting]
    assert {name: rejection.text for name, rejection in decision.skipped} == row.skipped
    assert [pod.name for item in decision.remaining for pod in item.batch.pods] == [*row.remaining]


def test_option_capped_by_a_limit_is_reported_for_every_pod() -> None:
    row = replace(ROWS["all or nothing"], pending=replicas(5, pod("p", cpu=1)))

    decision = replace(row, bounds=quota(cpu=3)).decide()

    (remaining,) = decision.remaining
    assert decision.scale_ups == ()
    assert len(remaining.batch.pods) == 5
    assert remaining.rejected == (("ng1", ALL_OR_NOTHING),)


@pytest.mark.parametrize(
    ("row", "text"),
    [
        ("a group that is not healthy", "1 not ready for scale-up"),
        (
            "a selector that nothing matches",
            "1 node(s) didn't match Pod's node affinity/selector",
        ),
    ],
    ids=["unhealthy", "selector"],
)
def test_pods_without_a_scale_up_get_the_reason(row: str, text: str) -> None:
    (remaining,) = ROWS[row].decide().remaining

    message = not_triggered_message(
        rejection for _, rejection in (*remaining.rejected, *remaining.skipped)
    )

    assert message == f"pod didn't trigger scale-up: {text}"


def test_minimum_sizes_within_the_cores_of_the_cluster() -> None:
    ledger = Ledger()
    for name in ("n1", "n2"):
        ledger.add_node(SIXTEEN_CORES, name=name)
    scale_up_input = ScaleUpInput(
        candidates=[
            candidate("ng1", SIXTEEN_CORES, size=1, min_size=3),
            candidate("ng2", SIXTEEN_CORES, size=1, min_size=1),
        ],
        pending=(),
        tracker=build_tracker(ledger, [CapacityQuota(limits=(("cpu", 48),))]),
        node_count=2,
        estimator=lambda *_: pytest.fail("nobody waits"),
    )

    result = enforce_min_sizes(scale_up_input)

    assert [(scale_up.name, scale_up.size_after) for scale_up in result.scale_ups] == [("ng1", 2)]
