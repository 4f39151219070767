"""PodTopologySpread cases and incremental updates."""

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np
import pytest
from _pytest.mark import ParameterSet
from msgspec.structs import replace

from springtide.base.selectors import (
    LabelSelector,
    LabelSelectorRequirement,
    compile_selector,
    label_selector,
)
from springtide.base.taints import Taint
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.pod_affinity import InterPodConstraints, SpreadConstraint
from springtide.model.rejection import Rejection
from tests.support.builders.records import term
from tests.support.harness.filter_plugins import (
    filter_nodes,
    large_node,
    ledger_of,
    resolvable,
    unresolvable,
)

ZONE: Final = "zone"
RULE: Final = "PodTopologySpread"
UNEVEN: Final = "node(s) didn't match pod topology spread constraints"
FOO = LabelSelector(match_expressions=(LabelSelectorRequirement(key="foo", operator="Exists"),))
RESULTS: Mapping[str, Rejection | None] = {
    "ok": None,
    "U": resolvable(RULE, UNEVEN),
    "UAU": unresolvable(RULE, f"{UNEVEN} (missing required label)"),
    "fails": unresolvable("NodeAffinity", "node(s) didn't match Pod's node affinity/selector"),
    "tainted": unresolvable("TaintToleration", "node(s) had untolerated taint(s)"),
}
ZONES = {"a": "z1", "b": "z1", "x": "z2", "y": "z2"}


def nodes(*, without_zone: str = "", tainted: str = "") -> list[Node]:
    return [
        replace(
            large_node(
                name,
                {HOSTNAME_LABEL: name} | ({} if name == without_zone else {ZONE: zone}),
            ),
            taints=(Taint(key="gpu"),) if name == tainted else (),
        )
        for name, zone in ZONES.items()
    ]


def running(counts: Sequence[int], labels: Mapping[str, str] | None = None) -> list[Pod]:
    return [
        bound_pod(f"{name}-{index}", name, labels)
        for name, count in zip(ZONES, counts, strict=True)
        for index in range(count)
    ]


def bound_pod(uid: str, on: str, labels: Mapping[str, str] | None = None) -> Pod:
    return Pod(
        namespace="default",
        name=uid,
        uid=uid,
        spec=PodSpec(),
        labels={"foo": ""} if labels is None else labels,
        node_name=on,
    )


def pending(
    *constraints: SpreadConstraint,
    labels: Mapping[str, str] | None = None,
    on_nodes: Sequence[str] = (),
) -> Pod:
    terms = (term(HOSTNAME_LABEL, "In", *on_nodes),) if on_nodes else None
    return Pod(
        namespace="default",
        name="pending",
        uid="pending",
        spec=PodSpec(neighbours=InterPodConstraints(spread=constraints), required_node_terms=terms),
        labels={"foo": ""} if labels is None else labels,
    )


def over(key: str, skew: int = 1, **changes: object) -> SpreadConstraint:
    constraint = SpreadConstraint(max_skew=skew, topology_key=key, selector=FOO)
    return replace(constraint, **changes)


def expected(codes: str) -> list[Rejection | None]:
    return [RESULTS[code] for code in codes.split()]


def row(
    name: str,
    pod: Pod,
    counts: Sequence[int],
    codes: str,
    *,
    cluster: Sequence[Node] | None = None,
    others: Sequence[Pod] = (),
) -> ParameterSet:
    """Return a case: a pod, the pod counts on a, b, x and y, and each node's result."""
    existing = [*running(counts), *others]
    return pytest.param(pod, nodes() if cluster is None else cluster, existing, codes, id=name)


def elsewhere(count: int, on: str) -> list[Pod]:
    """Return pods of another namespace."""
    return [replace(bound_pod(f"o{index}", on), namespace="other") for index in range(count)]


def terminating(count: int, on: str) -> list[Pod]:
    """Return pods that are being deleted."""
    return [replace(bound_pod(f"l{index}", on), is_terminating=True) for index in range(count)]


def versions(count: int, on: str, version: str) -> list[Pod]:
    """Return pods of one version."""
    labels = {"foo": "", "ver": version}
    return [bound_pod(f"v{version}-{index}", on, labels) for index in range(count)]


def by_version(*keys: str) -> Pod:
    """Return a pod of version 2 that is spread among pods that have these labels in common with it."""
    constraint = replace(over(ZONE), match_label_keys=keys)
    return pending(constraint, labels={"foo": "", "ver": "2"})


ANY = (2, 1, 0, 3)
NO_FOO: Mapping[str, str] = {}
TWO_USABLE = ("a", "y")


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("pod", "cluster", "others", "codes"),
    [
        row("no pods", pending(over(ZONE)), (0, 0, 0, 0), "ok ok ok ok"),
        row("one zone is fuller", pending(over(ZONE)), (1, 1, 1, 0), "U U ok ok"),
        row(
            "by zone, pod outside its selector",
            pending(over(ZONE), labels=NO_FOO),
            (1, 1, 1, 0),
            "ok ok ok ok",
        ),
        row(
            "pods of another namespace",
            pending(over(ZONE)),
            (0, 0, 1, 1),
            "ok ok U U",
            others=elsewhere(2, "a"),
        ),
        row("equal zones", pending(over(ZONE)), (2, 1, 0, 3), "ok ok ok ok"),
        row(
            "node without a zone",
            pending(over(ZONE)),
            (0, 0, 1, 0),
            "ok UAU U U",
            cluster=nodes(without_zone="b"),
        ),
        row("by host", pending(over(HOSTNAME_LABEL)), (2, 1, 0, 3), "U U ok U"),
        row(
            "by host with a skew of two",
            pending(over(HOSTNAME_LABEL, 2)),
            (2, 1, 0, 3),
            "U ok ok U",
        ),
        row(
            "by host, pod outside its selector",
            pending(over(HOSTNAME_LABEL), labels=NO_FOO),
            (2, 1, 0, 3),
            "U ok ok U",
        ),
        row(
            "terminating pods",
            pending(over(ZONE)),
            (0, 1, 0, 1),
            "ok ok ok ok",
            others=terminating(2, "a"),
        ),
        row(
            "fewer zones than minDomains",
            pending(over(ZONE, domains_min=3)),
            (1, 0, 1, 0),
            "U U U U",
        ),
        row(
            "as many zones as minDomains",
            pending(over(ZONE, domains_min=2)),
            (1, 0, 1, 0),
            "ok ok ok ok",
        ),
        # The least full of the two nodes that the pod may use has two pods, of all nodes none.
        row(
            "node affinity honored",
            pending(over(HOSTNAME_LABEL), on_nodes=TWO_USABLE),
            (2, 1, 0, 3),
            "ok fails fails U",
        ),
        row(
            "node affinity ignored",
            pending(over(HOSTNAME_LABEL, honors_affinity=False), on_nodes=TWO_USABLE),
            (2, 1, 0, 3),
            "U fails fails U",
        ),
        row(
            "taints ignored",
            pending(over(HOSTNAME_LABEL)),
            (1, 1, 0, 1),
            "U U tainted U",
            cluster=nodes(tainted="x"),
        ),
        row(
            "taints honored",
            pending(over(HOSTNAME_LABEL, honors_taints=True)),
            (1, 1, 0, 1),
            "ok ok tainted ok",
            cluster=nodes(tainted="x"),
        ),
        row(
            "by zone and host", pending(over(ZONE), over(HOSTNAME_LABEL)), (1, 0, 0, 2), "U ok U U"
        ),
        row(
            "empty selector",
            pending(over(ZONE, selector=LabelSelector())),
            (5, 0, 0, 0),
            "ok ok ok ok",
        ),
        row(
            "empty selector with a match key",
            pending(over(ZONE, selector=LabelSelector(), match_label_keys=("foo",))),
            (5, 0, 0, 0),
            "U U ok ok",
        ),
        row(
            "match keys select one version",
            by_version("ver", "absent"),
            (0, 0, 0, 0),
            "ok ok U U",
            others=[*versions(2, "a", "1"), *versions(1, "x", "2")],
        ),
        row("no node has the topology key", pending(over("rack")), ANY, "UAU UAU UAU UAU"),
        row("no selector", pending(over(ZONE, selector=None)), ANY, "ok ok ok ok"),
        row(
            "no selector, node without a zone",
            pending(over(ZONE, selector=None, match_label_keys=("foo",))),
            ANY,
            "ok UAU ok ok",
            cluster=nodes(without_zone="b"),
        ),
    ],
)
def test_filter_keeps_domains_within_max_skew(
    pod: Pod, cluster: Sequence[Node], others: Sequence[Pod], codes: str
) -> None:
    assert filter_nodes(pod, cluster, others) == expected(codes)


def test_soft_constraints_exclude_no_node() -> None:
    constraint = replace(over("rack"), is_hard=False)

    assert filter_nodes(pending(constraint), nodes(), running((5, 0, 0, 0))) == expected(
        "ok ok ok ok"
    )


def test_a_malformed_selector_ends_the_attempt() -> None:
    constraint = replace(over(ZONE), selector=label_selector({"foo": "bad value!"}))

    prepared = Framework().prepare(build_pod_info(pending(constraint)), ledger_of(nodes()))

    assert prepared.error.startswith(
        'running PreFilter plugin "PodTopologySpread": get constraints from pod: '
        "obtaining pod's hard topology spread constraints: values[0][foo]: Invalid value:"
    )


def test_constraints_of_the_profile_are_for_pods_without_their_own() -> None:
    framework = Framework(FrameworkConfig(default_spread=(replace(over(ZONE), selector=None),)))
    ledger = ledger_of(nodes(), running((1, 0, 0, 0)))
    info = replace(
        build_pod_info(pending(), with_identity=True), default_selector=compile_selector(FOO)
    )

    prepared = framework.prepare(info, ledger)
    verdicts = framework.evaluate(prepared, ledger, np.arange(4))

    assert verdicts.rule.astype(bool).tolist() == [True, True, False, False]
    assert not framework.prepare(
        build_pod_info(pending(), with_identity=True), ledger
    ).cluster_checks
