"""Joins the measured cards of one node with the devices that the cluster reports for it."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence, Set
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.usage.devices import DeviceCell
from springtide.apps.usage.samples.activity import (
    Activity,
    activity,
    finest_parts,
    first_named_s,
    recency,
)
from springtide.apps.usage.samples.history import History, MeasuredCard
from springtide.apps.usage.samples.readings import Cards, Reading, free_reading, held_reading
from springtide.base.timestamps import parse_timestamp
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.state.pod_owners import workload_name
from springtide.state.usage.records import CountedDevice, DeviceState, PodShare

_SHARING_LABELS: Final = (
    "nvidia.com/gpu.sharing-strategy",
    "cloud.google.com/gke-gpu-sharing-strategy",
)
_GPU: Final = "nvidia.com/gpu"
_TOOLS: Final = {"AMD": "amd-smi process", "Ascend": "npu-smi info", "": "nvidia-smi"}
"""By the start of a family's name."""
_UNAVAILABLE: Final = DeviceState.UNAVAILABLE


class NodeSamples(msgspec.Struct, frozen=True, kw_only=True):
    """The measured cards of a node, and what the source is known to report.

    If the measurement `is_older` than the cluster's state, pods may have ended since.
    It `names_plain_holders` unless it is known not to name the pods of a stock device plugin.
    """

    history: History
    cards: Sequence[MeasuredCard]
    counted: Sequence[CountedDevice]
    """The node's devices, in the order of their cells."""
    has_mps: bool
    is_older: bool
    names_plain_holders: bool
    is_custom: bool


class JoinedNode(msgspec.Struct, frozen=True, kw_only=True):
    """The devices, with their pods where the exporter has seen them, and a reading or None for each.

    `contested` has the pods that are named on more cards than they hold, with these cards.
    `cards_found` is set if the node offers more devices than it has cards.
    `tool` is the command that lists the processes on them.
    """

    devices: Sequence[DeviceCell]
    readings: Sequence[Reading | None]
    contested: Mapping[str, Sequence[MeasuredCard]] = {}
    cards_found: int = 0
    tool: str = ""


def has_mps(node: Node) -> bool:
    is_capable = node.labels.get("nvidia.com/mps.capable") == "true"
    return is_capable or any(node.labels.get(key, "").lower() == "mps" for key in _SHARING_LABELS)


def join(
    devices: Sequence[DeviceCell],
    pods: Mapping[str, Pod],
    faulty: Set[str],
    samples: NodeSamples | None,
) -> JoinedNode:
    """Return the node's devices with their readings. The `faulty` pods should not be working."""
    if samples is None:
        return JoinedNode(devices=devices, readings=[None] * len(devices))
    joiner = _Joiner(devices, pods, samples)
    # Each step takes the cards for which it has the best evidence, and leaves the rest to the next.
    joiner.match_by_uuid()
    joiner.match_by_index()
    joiner.deal_time_slices()
    joiner.match_by_pod()
    joiner.match_the_rest(faulty)
    family = samples.counted[0].kind.family if devices else ""
    return JoinedNode(
        devices=joiner.devices,
        readings=[
            reading and _without_blind_zeros(reading, device, samples)
            for reading, device in zip(joiner.readings, samples.counted, strict=True)
        ],
        contested=joiner.contested,
        cards_found=_fewer_cards(devices, samples),
        tool=next(tool for start, tool in _TOOLS.items() if family.startswith(start)),
    )


def is_partitioned(device: CountedDevice) -> bool:
    """Return whether the cluster shows MIG or vNPUs, under which a card's value may stay 0."""
    is_shared = len(device.shares) > 1 or 0 < device.used < 1
    return device.is_partitioned or (is_shared and device.kind.family.startswith("Ascend"))


def _without_blind_zeros(reading: Reading, device: CountedDevice, samples: NodeSamples) -> Reading:
    if samples.is_custom or not is_partitioned(device) or any(c.instance for c in reading.cards):
        return reading
    unknown = replace(reading.activity, is_measured=False, is_enough=False)
    return replace(reading, activity=unknown, idle_pods={})


def _fewer_cards(devices: Sequence[DeviceCell], samples: NodeSamples) -> int:
    """Return the number of a node's cards if it offers more devices, which are then time slices."""
    # A label or the instance type that names the model also confirms the count.
    offered = [d for d in devices if d.type == _GPU and d.state is not _UNAVAILABLE]
    found = len(samples.cards)
    is_whole_node = not samples.is_custom and all(card.hosts for card in samples.cards)
    return found if is_whole_node and found < len(offered) else 0


class _Joiner:
    def __init__(
        self, devices: Sequence[DeviceCell], pods: Mapping[str, Pod], samples: NodeSamples
    ) -> None:
        self.devices = list(devices)
        self.readings: list[Reading | None] = [None] * len(devices)
        self.contested: dict[str, list[MeasuredCard]] = {}
        self._pods = pods
        self._samples = samples
        self._open = list(range(len(devices)))
        self._cards: list[Cards] = []

    def match_by_uuid(self) -> None:
        """HAMi, our extender and DRA record the UUID of a pod's card."""
        by_uuid = defaultdict(list)
        for card in self._samples.cards:
            by_uuid[card.uuid].append(card)
        for index, device in enumerate(self._samples.counted):
            if cards := by_uuid.pop(device.uuid.lower(), None):
                self._match(index, tuple(cards))
        self._cards = [(card,) for cards in by_uuid.values() for card in finest_parts(cards)]
        if len(self._cards) > len(self._open):
            self._cards = list(map(tuple, by_uuid.values()))

    def match_by_index(self) -> None:
        """MindCluster records the number of a pod's chip. It counts unless a series contradicts it."""
        numbered = {cards[0].index: cards for cards in self._cards if cards[0].index}
        pairs = [(i, cards) for i in self._open if (cards := numbered.get(self.devices[i].id))]
        agree = all(_names(cards) & self._pods.keys() <= self._pods_on(i) for i, cards in pairs)
        if agree and len(numbered) == len(self._cards):
            for index, cards in pairs:
                self._match(index, cards)

    def deal_time_slices(self) -> None:
        """Put the pods on the cards on which the exporter sees them, if it names all of them."""
        if not self._has_guessed_shares() or len(self._cards) != len(self._open):
            return
        slots, memory_mib = Counter[str](), Counter[str]()
        for index in self._open:
            for share in self.devices[index].shares:
                slots[share.pod] += share.slots
                memory_mib[share.pod] += share.memory_mib
        named = [sorted(_names(cards) & slots.keys()) for cards in self._cards]
        counts = Counter(pod for pods in named for pod in pods)
        is_whole = all(0 < counts[pod] <= count for pod, count in slots.items())
        is_sound = all(self.devices[index].state is not _UNAVAILABLE for index in self._open)
        # Under MPS, the exporter may name the wrong card.
        if self._samples.has_mps or not (is_whole and is_sound):
            return
        for index, cards, pods in zip(list(self._open), list(self._cards), named, strict=True):
            shares = [
                PodShare(pod, memory_mib[pod] // counts[pod], slots=slots[pod] // counts[pod])
                for pod in pods
            ]
            state = DeviceState.ALLOCATED if shares else DeviceState.IDLE
            self.devices[index] = replace(self.devices[index], shares=shares, state=state)
            self._match(index, cards)

    def match_by_pod(self) -> None:
        """A device plugin does not say which card a pod has, but the exporter does."""
        if self._has_guessed_shares():
            return
        held = defaultdict(list)
        for index in self._open:
            for pod in self._pods_on(index):
                held[pod].append(index)
        for pod, indexes in held.items():
            named = [cards for cards in self._cards if pod in _names(cards)]
            if len(named) <= len(indexes):
                continue
            parts = tuple(card for cards in named for card in cards)
            if self._samples.is_custom and len({card.cluster for card in parts}) == 1:
                # Another vendor's exporter may have a series for each core of a device.
                for index in filter(self._open.__contains__, indexes):
                    self._match(index, parts)
                self._cards = [cards for cards in self._cards if cards not in named]
            else:
                self.contested[pod] = list(parts)
        self._open = [i for i in self._open if self._pods_on(i).isdisjoint(self.contested)]
        self._cards = [c for c in self._cards if _names(c).isdisjoint(self.contested)]
        for cards in list(self._cards):
            self._match_named(cards)

    def _match_named(self, cards: Cards) -> None:
        """Give a card to a device of each of its pods. Time slices without a label are several."""
        names = _names(cards)
        for index in sorted(self._open, key=lambda index: self._pods_on(index) != names):
            if not names.isdisjoint(self._pods_on(index)):
                names -= self._pods_on(index)
                self._match(index, cards)

    def _pods_on(self, index: int) -> set[str]:
        return {share.pod for share in self.devices[index].shares}

    def match_the_rest(self, faulty: Set[str]) -> None:
        """Match the cards that are known only by their node."""
        cards = self._cards
        if self._samples.is_older:
            # The work of a pod that has ended since says nothing about now.
            cards = [c for c in cards if not _names(c) or not _names(c).isdisjoint(self._pods)]
        instances = [each for each in cards if each[0].instance]
        parts = [index for index in self._open if self._samples.counted[index].is_partitioned]
        if instances and parts:
            self._pair(parts, instances, faulty)
            cards = [each for each in cards if each not in instances]
        else:
            parts = []
        self._pair([index for index in self._open if index not in parts], cards, faulty)

    def _pair(self, indexes: list[int], cards: list[Cards], faulty: Set[str]) -> None:
        """Without knowing who has which card, take the work for that of the pods that run.

        Any more goes to the free devices, and only then to the pods that should not be working.
        """

        def claim(index: int) -> tuple[bool, bool, bool, float]:
            pods, is_unavailable = self._pods_on(index), self.devices[index].state is _UNAVAILABLE
            return not pods - faulty, bool(pods), is_unavailable, self._last_start_s(index)

        indexes = sorted(indexes, key=claim)
        cards = sorted(cards, key=lambda each: max(map(recency, each)), reverse=True)
        held = [index for index in indexes if self.devices[index].shares]
        pods = {pod for index in held for pod in self._pods_on(index)}
        since_s = min((self._start_s(pod, ()) for pod in pods), default=0.0)
        measured = [activity(self._samples.history, each, since_s) for each in cards]
        # If the cards are not exactly the devices, a quiet one may belong to any of them, or none.
        is_complete = len(cards) == len(indexes)
        # Nor is it that of a pod which the exporter would name: that pod has ended since the input.
        if held and self._names_holders(held[0]) and not any(map(_names, cards)):
            is_complete = False
        are_alike = len({each.is_measured for each in measured}) == 1
        has_one_answer = (
            len(indexes) == 1
            or (are_alike and not any(each.has_worked for each in measured))
            or (len(pods), len(held)) == (1, len(cards))
        )
        # If just as many cards work as one workload holds, they are its own.
        is_all_busy = (
            len(cards) == len(indexes)
            and len(set(map(self._owner, pods))) == 1
            and all(each.works_now for each in measured[: len(held)])
            and not any(each.has_worked for each in measured[len(held) :])
            and held == indexes[: len(held)]
        )
        for index, each, work in zip(indexes, cards, measured, strict=False):
            if index not in held or is_all_busy or (is_complete and has_one_answer):
                self._match(index, each)
            elif is_complete or work.has_worked_lately:
                self._guess(index, each, work)

    def _guess(self, index: int, cards: Cards, work: Activity) -> None:
        self._open.remove(index)
        if work.is_unused and self.devices[index].slots == 1:
            # The quiet card may be that of a new pod, which is about to work.
            newest = activity(self._samples.history, cards, self._last_start_s(index))
            work = replace(work, is_enough=newest.is_enough)
        self.readings[index] = Reading(cards=cards, activity=work, is_certain=False)

    def _last_start_s(self, index: int) -> float:
        return max((self._start_s(pod, ()) for pod in self._pods_on(index)), default=0.0)

    def _owner(self, key: str) -> str:
        return workload_name(self._pods[key]) if key in self._pods else key

    def _has_guessed_shares(self) -> bool:
        devices = (self.devices[index] for index in self._open)
        return any(not device.id and device.slots > 1 for device in devices)

    def _names_holders(self, index: int) -> bool:
        """Return whether the series would name a pod that works on a device."""
        if self._samples.names_plain_holders and not self.devices[index].id:
            return True
        return any(card.is_named.any() for card in self._samples.cards)

    def _match(self, index: int, cards: Cards) -> None:
        self._open.remove(index)
        self._cards = [other for other in self._cards if other != cards]
        samples = self._samples
        if starts_s := {s.pod: self._start_s(s.pod, cards) for s in self.devices[index].shares}:
            reading = held_reading(samples.history, cards, starts_s, has_mps=samples.has_mps)
        else:
            names_holders = self._names_holders(index)
            reading = free_reading(
                samples.history, cards, names_holders=names_holders, is_older=samples.is_older
            )
        self.readings[index] = reading

    def _start_s(self, key: str, cards: Cards) -> float:
        """Return when a pod got its cards; if nothing says so, before any sample."""
        pod = self._pods.get(key)
        if pod and (start_s := parse_timestamp(pod.started or pod.bound or pod.created)):
            return start_s
        own = [card.pods[key] for card in cards if key in card.pods]
        return first_named_s(self._samples.history, own[0]) if own else 0.0


def _names(cards: Cards) -> set[str]:
    return {pod for card in cards for pod in card.pods}
