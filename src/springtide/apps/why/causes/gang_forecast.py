"""Words what the gang scheduler does next with a pod, and what it has done to the pod's job."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from springtide.apps.why.causes.base import Victims
from springtide.apps.why.report import PodWhy
from springtide.apps.why.wording.victims import by_workload
from springtide.engine.explain.changes import ChangeKind
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.pod import Pod
from springtide.state.gang_forecast import GangForecast, PodForecast


def gang_victims(forecasts: Iterable[PodForecast]) -> Victims | None:
    """Return whom the gang scheduler evicts for any of these pods."""
    # The pods of a job share their victims, who may be thousands.
    evicting = {id(item.victims): item for item in forecasts if item.victims}.values()
    pods = {pod.uid: pod for item in evicting for pod in item.victims}.values()
    if not pods:
        return None
    return Victims(
        by=GANG_SCHEDULER,
        jobs=by_workload(pods),
        are_leaving=all(pod.is_terminating for pod in pods),
        delay_s=max(item.delay_s for item in evicting),
    )


def describe_wait(message: str) -> str:
    return f'{GANG_SCHEDULER} says "{message.rstrip(".")}"'


def describe_eviction(pods: Sequence[Pod], forecast: GangForecast) -> str:
    """Return a sentence on who took the place of these pods, or ''."""
    eviction = forecast.eviction_of(pods)
    marks = (forecast.evicted_for.get(pod.uid) for pod in pods)
    name = eviction.evicted_for if eviction else next(filter(None, marks), "")
    has_kind = name.count("/") > 1
    return name and f"It was evicted for {name.replace('/', ' ', 1) if has_kind else name}."


def with_forecast(
    pods: Iterable[Pod], entries: Mapping[str, PodWhy], forecast: GangForecast
) -> Iterator[tuple[str, PodWhy]]:
    """Yield the key and entry of each pod, which the filters alone have explained so far."""
    victims: dict[tuple[int, float], Victims | None] = {}
    for pod in pods:
        entry = entries[pod.key]
        if own := forecast.pods.get(pod.uid):
            if (key := (id(own.victims), own.delay_s)) not in victims:
                victims[key] = gang_victims([own])
            if text := _answer(entry, own, victims[key]):
                entry = replace(entry, answer=text, chain=text, changes=(), groups=(), remedy="")
                entry = replace(entry, fits=bool(own.node), obstacle=None, message="")
        if text := describe_eviction([pod], forecast):
            entry = replace(entry, answer=f"{entry.answer} {text}", chain=f"{entry.chain} {text}")
        yield pod.key, entry


def _answer(entry: PodWhy, forecast: PodForecast, victims: Victims | None) -> str:
    """Return '' if the entry is right as it is."""
    if forecast.node:
        if entry.fits or not forecast.takes_held_room:
            return ""
        return (
            f"It fits on {forecast.node}, whose reservation for another job does not apply to it."
        )
    if victims:
        may_buy = any(change.kind is ChangeKind.ADD_NODE for change in entry.changes)
        return "" if may_buy and victims.delay_s else f"It {victims.describe_start()}."
    if forecast.is_promised or entry.fits:
        return f"It waits for nodes: {describe_wait(forecast.wait)}."
    return ""
