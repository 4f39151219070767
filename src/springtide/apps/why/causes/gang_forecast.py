"""Words what the gang scheduler does next with a pod, and what it has done to the pod's job."""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from springtide.apps.why.causes.base import Victims
from springtide.apps.why.report import PodWhy
from springtide.apps.why.wording.advice import sentence
from springtide.apps.why.wording.victims import by_workload
from springtide.base.formatting import join_truncated
from springtide.base.timestamps import format_timestamp
from springtide.engine.explain.changes import ChangeKind
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.pod import Pod
from springtide.state.gang_forecast import GangForecast, PodForecast
from springtide.wire.documents import DecodedInput


def gang_victims(forecasts: Iterable[PodForecast], decoded: DecodedInput) -> Victims | None:
    """Return whom the gang scheduler evicts for any of these pods."""
    # The pods of a job share their victims, who may be thousands.
    evicting = {id(item.victims): item for item in forecasts if item.victims}.values()
    pods = {pod.uid: pod for item in evicting for pod in item.victims}.values()
    if not pods:
        return None
    return Victims(
        by=GANG_SCHEDULER,
        jobs=by_workload(pods, decoded, GANG_SCHEDULER),
        are_leaving=all(pod.is_terminating for pod in pods),
        delay_s=max(item.delay_s for item in evicting),
    )


def describe_wait(message: str) -> str:
    return f'{GANG_SCHEDULER} says "{message.rstrip(".")}"'


def way_out(wait: str) -> str:
    """Return a clause on how to end a wait that the scheduler has worded, or ''."""
    if "return-hold" not in wait:
        return ""
    return (
        "move the other pods off the job's previous nodes, or let jobs start elsewhere with "
        'return-hold-tolerance: "100" in the gang scheduler\'s settings'
    )


def describe_eviction(pods: Sequence[Pod], forecast: GangForecast) -> str:
    """Return a sentence on how these pods lost their place, or ''."""
    own = forecast.pods.get(pods[0].uid) if pods else None
    if own and own.first_until_s:
        return (
            "Its gang has lost pods and is below its minimum, so room that becomes free is "
            f"reserved for it until {format_timestamp(own.first_until_s)}."
        )
    eviction = forecast.eviction_of(pods)
    marks = (forecast.evicted_for.get(pod.uid) for pod in pods)
    name = eviction.evicted_for if eviction else next(filter(None, marks), "")
    has_kind = name.count("/") > 1
    return name and f"It was evicted for {name.replace('/', ' ', 1) if has_kind else name}."


def describe_replica_moves(pods: Sequence[Pod], forecast: GangForecast) -> str:
    """Return the sentences on the replicas whose moves start the job of these pods, or ''."""
    own = forecast.pods.get(pods[0].uid) if pods else None
    if own is None or not own.moves:
        return ""
    moves = join_truncated([f"{mark.replica} to {mark.node}" for mark in own.moves], limit=8)
    if own.is_moving:
        return f"{GANG_SCHEDULER} is moving {moves} for it; see `springtide gang status`."
    if forecast.moves_replicas:
        return f"Moving {moves} would start it. `springtide gang status` shows the moves."
    setting = "gang.moveReplicas=true in the chart, or --move-replicas"
    return f"Moving {moves} would start it. With {setting}, {GANG_SCHEDULER} makes such moves."


class ForecastAnswers:
    """Lets the gang scheduler's cycle overrule what the filters alone have said of a pod."""

    def __init__(self, forecast: GangForecast, decoded: DecodedInput) -> None:
        self._forecast = forecast
        self._decoded = decoded
        self._victims: dict[tuple[int, float], Victims | None] = {}

    def entry_of(self, pod: Pod, entry: PodWhy) -> PodWhy:
        own = self._forecast.pods.get(pod.uid)
        if own and (text := _answer(entry, own, self._victims_of(own))):
            entry = replace(entry, answer=text, chain=text, changes=(), groups=(), remedy="")
            entry = replace(entry, fits=bool(own.node), obstacle=None, message="")
        notes = (
            describe([pod], self._forecast)
            for describe in (describe_eviction, describe_replica_moves)
        )
        for text in filter(None, notes):
            entry = replace(entry, answer=f"{entry.answer} {text}", chain=f"{entry.chain} {text}")
        return entry

    def _victims_of(self, own: PodForecast) -> Victims | None:
        key = id(own.victims), own.delay_s
        if key not in self._victims:
            self._victims[key] = gang_victims([own], self._decoded)
        return self._victims[key]


def _answer(entry: PodWhy, forecast: PodForecast, victims: Victims | None) -> str:
    """Return '' if the entry is right as it is."""
    if forecast.node:
        if entry.fits or not forecast.takes_claimed_room:
            return ""
        return (
            f"It fits on {forecast.node}, whose reservation for another job does not apply to it."
        )
    may_buy = any(change.kind is ChangeKind.ADD_NODE for change in entry.changes)
    if victims:
        return "" if may_buy and victims.delay_s else f"It {victims.describe_start()}."
    if (blocker := forecast.blocker) and not may_buy:
        return f"It waits for nodes: {blocker.text}. {sentence(blocker.remedy)}"
    if forecast.is_promised or entry.fits:
        remedy = way_out(forecast.wait)
        text = f"It waits for nodes: {describe_wait(forecast.wait)}."
        return f"{text} {sentence(remedy)}" if remedy else text
    return ""
