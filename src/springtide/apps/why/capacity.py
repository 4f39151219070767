"""Selects ProvisioningRequests and CapacityBuffers for `why`, and words the verdicts on them."""

from typing import Final

from msgspec.structs import replace

from springtide.apps.why.report import JobWhy, Verdict
from springtide.base.formatting import pluralize
from springtide.model.capacity_request import (
    READY_FOR_PROVISIONING,
    CapacityBuffer,
    CapacityObject,
    ProvisioningRequest,
    RequestState,
    virtual_owner,
)
from springtide.model.pod import Pod
from springtide.wire.documents import DecodedInput

_ENDED: Final = ("Failed", "CapacityRevoked", "BookingExpired")


def capacity_objects(decoded: DecodedInput) -> dict[str, ProvisioningRequest | CapacityBuffer]:
    """Return the requests and buffers by label."""
    return {item.label: item for item in decoded.capacity_objects}


def pods_of(decoded: DecodedInput, item: ProvisioningRequest | CapacityBuffer) -> list[Pod]:
    """Return an object's virtual pods, and the real ones that stand in for them."""
    from springtide.state.capacity.demand import CapacityDemand  # noqa: PLC0415 - slow to load

    pods = [pod for pod in decoded.manifests if virtual_owner(pod) == item.label]
    if isinstance(item, ProvisioningRequest) and item.is_open:
        demand = CapacityDemand(decoded, ())
        pods += (*demand.job_pods(item), *demand.consumers(item))
    return pods


def with_status(entry: JobWhy, item: ProvisioningRequest | CapacityBuffer | None) -> JobWhy:
    """Return the verdict on an object's pods as one on the object, with what its status says."""
    if item is None:
        return entry
    if item.is_terminating:
        return replace(entry, verdict=Verdict.NEVER, answer="It is being deleted.")
    if isinstance(item, CapacityBuffer):
        return _describe_buffer(entry, item)
    return _describe_request(entry, item)


def _describe_request(entry: JobWhy, item: ProvisioningRequest) -> JobWhy:
    if ended := next(filter(item.has_condition, _ENDED), ""):
        text = f"It has ended, and holds no capacity.{_quote(item, ended)}"
        return replace(entry, verdict=Verdict.NEVER, answer=text, remedy="Create a new request.")
    text = _capacity(entry)
    if item.state is RequestState.BOOKED:
        return replace(entry, answer=f"It is booked. {text}")
    if item.uid and not item.conditions:
        remedy = (
            f"No autoscaler has accepted it; check that one serves the class {item.class_name}."
        )
        return replace(entry, answer=text, remedy=entry.remedy or remedy)
    return replace(entry, answer=text + _quote(item, "Provisioned"))


def _describe_buffer(entry: JobWhy, buffer: CapacityBuffer) -> JobWhy:
    if ready := _quote(buffer, READY_FOR_PROVISIONING, status="False"):
        return replace(entry, verdict=Verdict.NEVER, answer=f"It holds no capacity.{ready}")
    text = _capacity(entry)
    return replace(entry, answer=text + _quote(buffer, "Provisioning", status="False"))


def _capacity(entry: JobWhy) -> str:
    pods = pluralize(len(entry.pending), "pod")
    if entry.verdict is Verdict.SCHEDULED:
        return "It has no pod left to find room for."
    if entry.verdict is Verdict.STARTS_NOW:
        return f"It has room for its {pods}."
    if entry.verdict is Verdict.AFTER_SCALE_UP:
        added = entry.answer.removeprefix("It starts ").partition(". ")[0].rstrip(".")
        return f"It has room for its {pods} {added}."
    return entry.answer.replace("It can never start", "It can never get its capacity")


def _quote(item: CapacityObject, name: str, status: str = "") -> str:
    condition = item.condition(name)
    if condition is None or status not in {"", condition.status}:
        return ""
    text = ": ".join(filter(None, (condition.reason, condition.message)))
    return f" Its status is {name}={condition.status}" + (f' ("{text}").' if text else ".")
