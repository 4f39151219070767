"""The part of `plan` that explains what kube-scheduler makes of a plan."""

from collections.abc import Sequence
from math import floor
from typing import Final

from springtide.apps.plan.compose import format_added
from springtide.apps.plan.report import SchedulingReport
from springtide.base.formatting import pluralize
from springtide.engine.scaleup.plan_types import VerifiedPlan
from springtide.engine.scaleup.verification import PlanVerifier
from springtide.model.pod import Pod
from springtide.state.reporting.text import format_price

_BIN_PACKING: Final = (
    "the MostAllocated scoring strategy and no default topology spread (defaultingType: List)"
)
_CONFIGURE: Final = "if your scheduler has these settings, add its KubeSchedulerConfiguration"


def scheduling_report(verified: VerifiedPlan, verifier: PlanVerifier) -> SchedulingReport:
    return SchedulingReport(
        pods=len(verified.pods),
        is_reliable=verified.is_reliable,
        is_cut_off=verified.is_cut_off,
        spare_nodes=verified.plan.spare_nodes,
        at_risk=tuple(pod.key for pod in verified.at_risk),
        message=" ".join(
            filter(
                None,
                (
                    _message(verified, verifier),
                    describe_share(verified),
                    describe_few_orders(verified),
                ),
            )
        ),
        orders=verified.orders,
        share_held=round(verified.share_held, 4),
    )


def describe_few_orders(verified: VerifiedPlan) -> str:
    if not (verified.is_reliable and verified.has_few_orders):
        return ""
    return f"Only {verified.orders} orders of arrival were replayed; a rare one may leave pods pending."


def describe_share(verified: VerifiedPlan) -> str:
    if not verified.pending_max:
        return ""
    return (
        f"The plan worked in {floor(100 * verified.share_held)}% of the replayed orders of arrival; "
        f"the others left up to {pluralize(verified.pending_max, 'pod')} pending."
    )


def _message(verified: VerifiedPlan, verifier: PlanVerifier) -> str:
    if not verified.at_risk:
        return (
            f"The check of kube-scheduler's choices for {pluralize(len(verified.pods), 'pod')} "
            "reached its limit, so some may stay pending although there is room. Plan fewer "
            "workloads at a time."
            if verified.is_cut_off
            else ""
        )
    risk = f"can fill the nodes so that {_pods_phrase(verified.at_risk)} pending"
    if verified.is_reliable:
        cause = f"{_packed_phrase(verified)}, kube-scheduler {risk}."
    else:
        limit = (
            "the limit of this check" if verified.is_cut_off else "the limits of the node groups"
        )
        cause = f"kube-scheduler {risk}, and no scale-up within {limit} prevents that."
    if verifier.fits_with_bin_packing(verified):
        effect = "no spare node is needed" if verified.is_reliable else "all pods fit"
        return f"{cause} With {_BIN_PACKING}, {effect}; {_CONFIGURE} to the input."
    return (
        f"{cause} This depends on the order of arrival, even with MostAllocated scoring. Create the "
        "pods at risk first, or keep the other pods off their nodes."
    )


def _packed_phrase(verified: VerifiedPlan) -> str:
    """Describe the packed plan by how it differs from the final one."""
    plan, packed = verified.plan, verified.packed
    added = {name: after - before for name, before, after in packed.sizes if after > before}
    price = f", at {format_price(packed.price)} per hour" if packed.price else ""
    more = sum(new[2] - old[2] for new, old in zip(plan.sizes, packed.sizes, strict=True))
    if more and more == plan.spare_nodes:
        return f"Without the {pluralize(more, 'spare node')}{price}"
    final = {name: after - before for name, before, after in plan.sizes if after > before}
    same = {name for name in added if added[name] == final.get(name)}
    if same and same != added.keys() and same != final.keys():
        added, final = (
            {name: n for name, n in own.items() if name not in same} for own in (added, final)
        )
        return f"If you add {format_added(added)} instead of {format_added(final)}{price}"
    return f"If you add {format_added(added)} instead{price}"


def _pods_phrase(pods: Sequence[Pod]) -> str:
    others = len(pods) - 1
    return f"{pods[0].key} " + (f"and {pluralize(others, 'other pod')} stay" if others else "stays")
