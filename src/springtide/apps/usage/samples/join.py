"""Joins the measured cards of one node with the devices that the cluster reports for it."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence, Set
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.apps.usage.devices import DeviceCell
from springtide.apps.usage.samples.activity import (
    COVERED,
    Activity,
    activity,
    first_named_s,
    has_stray_work,
    recency,
)
from springtide.apps.usage.samples.history import History, MeasuredCard
from springtide.base.timestamps import parse_timestamp
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.state.usage.records import DeviceState, PodShare

_SHARING_LABELS: Final = (
    "nvidia.com/gpu.sharing-strategy",
    "cloud.google.com/gke-gpu-sharing-strategy",
)
_GPU: Final = "nvidia.com/gpu"
_UNAVAILABLE: Final = DeviceState.UNAVAILABLE
_Cards = tuple[MeasuredCard, ...]
"""A card, or the MIG instances of a card that the cluster counts as one device."""


class NodeSamples(msgspec.Struct, frozen=True, kw_only=True):
    """The measured cards of a node, and what the source is known to report.

    If the measurement `is_older` than the cluster's state, pods may have ended since.
    """

    history: History
    cards: Sequence[MeasuredCard]
    has_mps: bool
    is_older: bool
    has_named_pods: bool
    has_free_cards: bool


class Reading(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """What was measured on one device, since its first pod started.

    Unless it `is_certain`, the card is one of the node's, but may be another of its devices.
    `starts_s` are those of its pods. `idle_pods` do nothing on a card that works for others.
    """

    cards: _Cards
    activity: Activity
    is_certain: bool
    is_stray: bool = False
    starts_s: Mapping[str, float] = {}
    idle_pods: Mapping[str, Activity] = {}


class JoinedNode(msgspec.Struct, frozen=True, kw_only=True):
    """The devices, with their pods where the exporter has seen them, and a reading or None for each.

    `contested` has the pods that are named on more cards than they hold, with these cards.
    `cards_found` is set if the node offers more devices than it has cards.
    """

    devices: Sequence[DeviceCell]
    readings: Sequence[Reading | None]
    contested: Mapping[str, Sequence[MeasuredCard]] = {}
    cards_found: int = 0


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
    joiner.deal_time_slices()
    joiner.match_by_pod()
    joiner.match_the_rest(faulty)
    return JoinedNode(
        devices=joiner.devices,
        readings=joiner.readings,
        contested=joiner.contested,
        cards_found=_fewer_cards(devices, samples),
    )


def _fewer_cards(devices: Sequence[DeviceCell], samples: NodeSamples) -> int:
    """Return the number of a node's cards if it offers more devices, which are then time slices."""
    # A label or the instance type that names the model also confirms the count.
    offered = [d for d in devices if d.type == _GPU and d.state is not _UNAVAILABLE]
    found = len(samples.cards)
    is_whole_node = samples.has_free_cards and all(card.hosts for card in samples.cards)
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
        self._cards: list[_Cards] = []

    def match_by_uuid(self) -> None:
        """HAMi and our extender record the UUID of a pod's card."""
        by_uuid = defaultdict(list)
        for card in self._samples.cards:
            by_uuid[card.uuid].append(card)
        for index, device in enumerate(self.devices):
            if device.id in by_uuid:
                self._match(index, tuple(by_uuid.pop(device.id)))
        # A card that is partitioned may have a series of its own too.
        instances = [[c for c in cards if c.instance] or cards for cards in by_uuid.values()]
        self._cards = [(card,) for cards in instances for card in cards]
        if len(self._cards) > len(self._open):
            self._cards = list(map(tuple, by_uuid.values()))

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
            if len(named) > len(indexes):
                self.contested[pod] = [card for cards in named for card in cards]
        self._open = [i for i in self._open if self._pods_on(i).isdisjoint(self.contested)]
        self._cards = [c for c in self._cards if _names(c).isdisjoint(self.contested)]
        for cards in list(self._cards):
            self._match_named(cards)

    def _match_named(self, cards: _Cards) -> None:
        """Give a card to a device of each of its pods. Time slices without a label are several."""
        names = _names(cards)
        for index in sorted(self._open, key=lambda index: self._pods_on(index) != names):
            if not names.isdisjoint(self._pods_on(index)):
                names -= self._pods_on(index)
                self._match(index, cards)

    def _pods_on(self, index: int) -> set[str]:
        return {share.pod for share in self.devices[index].shares}

    def match_the_rest(self, faulty: Set[str]) -> None:
        """Without knowing who has which card, take the work for that of the pods that run.

        Any more goes to the free devices, and only then to the pods that should not be working.
        """
        cards = self._cards
        if self._samples.is_older:
            # The work of a pod that has ended since says nothing about now.
            cards = [c for c in cards if not _names(c) or not _names(c).isdisjoint(self._pods)]
        devices = self.devices

        def claim(index: int) -> tuple[bool, bool, bool]:
            pods = self._pods_on(index)
            return not pods - faulty, bool(pods), devices[index].state is _UNAVAILABLE

        indexes = sorted(self._open, key=claim)
        cards = sorted(cards, key=lambda cards: max(map(recency, cards)), reverse=True)
        pods = {pod for index in indexes for pod in self._pods_on(index)}
        since_s = min((self._start_s(pod, ()) for pod in pods), default=0.0)
        history = self._samples.history
        worked = [activity(history, each, since_s).has_worked for each in cards]
        # If the cards are not exactly the devices, a quiet one may belong to any of them, or none.
        is_complete = len(cards) == len(indexes)
        held = sum(bool(devices[index].shares) for index in indexes)
        has_one_answer = (
            len(indexes) == 1 or not any(worked) or (len(pods), held) == (1, len(cards))
        )
        for index, each, has_worked in zip(indexes, cards, worked, strict=False):
            if not held or (is_complete and has_one_answer):
                self._match(index, each)
            elif is_complete or has_worked:
                self._match(index, each, since_s=since_s)

    def _has_guessed_shares(self) -> bool:
        devices = (self.devices[index] for index in self._open)
        return any(not device.id and device.slots > 1 for device in devices)

    def _match(self, index: int, cards: _Cards, since_s: float | None = None) -> None:
        """Record a reading. With `since_s`, the device's pods may be on another card."""
        self._open.remove(index)
        self._cards = [other for other in self._cards if other != cards]
        device, history = self.devices[index], self._samples.history
        if not device.shares:
            self.readings[index] = Reading(
                cards=cards,
                activity=activity(history, cards, 0.0),
                is_certain=since_s is None or not activity(history, cards, since_s).has_worked,
                is_stray=self._is_stray(device, cards),
            )
        elif since_s is not None:
            measured = activity(history, cards, since_s)
            self.readings[index] = Reading(cards=cards, activity=measured, is_certain=False)
        else:
            self.readings[index] = self._held_reading(device, cards)

    def _held_reading(self, device: DeviceCell, cards: _Cards) -> Reading:
        history = self._samples.history
        starts_s = {share.pod: self._start_s(share.pod, cards) for share in device.shares}
        first_s, last_s = min(starts_s.values()), max(starts_s.values())
        only_pod = device.shares[0].pod if len(starts_s) == 1 else ""
        measured = activity(history, cards, first_s, only_pod)
        if last_s > first_s and not measured.has_worked:
            # The newest pod may be about to work.
            measured = activity(history, cards, last_s)
        idle_pods = {}
        if measured.has_worked and len(starts_s) > 1 and not self._samples.has_mps:
            for pod, start_s in starts_s.items():
                if idle := _idle_share(history, cards, pod, start_s):
                    idle_pods[pod] = idle
        return Reading(
            cards=cards, activity=measured, is_certain=True, starts_s=starts_s, idle_pods=idle_pods
        )

    def _is_stray(self, device: DeviceCell, cards: _Cards) -> bool:
        """Return whether a card that no pod holds is in use."""
        samples = self._samples
        # Unless the exporter names the holders, past work may be that of a pod that has ended.
        names_holders = samples.has_named_pods and not device.id
        if names_holders and any(map(has_stray_work, cards)):
            return True
        if not any(card.works_now for card in cards):
            return False
        if names_holders:
            has_just_ended = any(card.is_named[-1] and not card.pods for card in cards)
            return not has_just_ended
        return not samples.is_older

    def _start_s(self, key: str, cards: _Cards) -> float:
        """Return when a pod got its cards; if nothing says so, before any sample."""
        pod = self._pods.get(key)
        if pod and (start_s := parse_timestamp(pod.started or pod.bound or pod.created)):
            return start_s
        own = [card.pods[key] for card in cards if key in card.pods]
        return first_named_s(self._samples.history, own[0]) if own else 0.0


def _idle_share(history: History, cards: _Cards, pod: str, start_s: float) -> Activity | None:
    """Return a card's activity since a pod's start, if the exporter shows no work of that pod."""
    own = cards[0].pods.get(pod) if len(cards) == 1 else None
    if own is None or np.any(own > 0):
        return None
    measured = activity(history, cards, start_s)
    # An exporter that names one pod for each card may name this one only now and then.
    named_s = np.count_nonzero(own == 0) * history.window.step_s
    return measured if measured.is_enough and named_s >= COVERED * measured.observed_s else None


def _names(cards: _Cards) -> set[str]:
    return {pod for card in cards for pod in card.pods}
