"""Adds a measurement to the report: the samples of each node, and then the hours and the problems."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.apps.usage.accounts import NodeAccount, PodFilter
from springtide.apps.usage.measured.gaps import Gaps, tried
from springtide.apps.usage.measured.hours import HourCounter
from springtide.apps.usage.report import MeasuredUse
from springtide.apps.usage.samples.exporters import is_exporter
from springtide.apps.usage.samples.history import History, Measurement
from springtide.apps.usage.samples.join import NodeSamples, has_mps
from springtide.apps.usage.samples.nodes import cards_by_node
from springtide.base.formatting import format_age, join_truncated, pluralize
from springtide.engine.scheduler.dra.pod_claims import claim_keys
from springtide.model.node import Node
from springtide.model.problem import InputProblem
from springtide.state.present import is_dated, present_s
from springtide.state.reporting.text import pluralize_is
from springtide.state.usage.records import CountedDevice
from springtide.wire.documents import DecodedInput

_SAME_TIME_S: Final = 60
_OLD_INPUT_S: Final = 24 * 3600


class MeasuredResult(msgspec.Struct, frozen=True, kw_only=True):
    """What measured use adds to the report besides the states of the devices."""

    use: MeasuredUse | msgspec.UnsetType = msgspec.UNSET
    problems: Sequence[InputProblem] = ()
    notes: Sequence[str] = ()


def failure(measurement: Measurement) -> MeasuredResult:
    return MeasuredResult(
        problems=[_problem(measurement, f"use was not measured. {measurement.error}")]
    )


class MeasuredCluster:
    """A history, laid over one state of a cluster. The `devices` are by node."""

    def __init__(
        self,
        measurement: Measurement,
        decoded: DecodedInput,
        nodes: Sequence[Node],
        devices: Mapping[str, Sequence[CountedDevice]],
    ) -> None:
        assert measurement.history is not None
        self._measurement = measurement
        self._history: History = measurement.history
        self._decoded = decoded
        self._devices = devices
        self._cards = cards_by_node(
            self._history, nodes, devices, decoded.pods, is_custom=measurement.is_custom
        )
        held, named = set[str](), set[str]()
        for name, cards in self._cards.nodes.items():
            held |= {each.kind.family for each in devices[name] if each.shares and not each.id}
            if any(card.is_named.any() for card in cards):
                named |= {each.kind.family for each in devices[name]}
        self._unnamed_families = held - named
        """Those whose exporter does not name the pods of a stock device plugin."""

    def samples(self, node: Node) -> NodeSamples | None:
        if not (cards := self._cards.nodes.get(node.name)):
            return None
        devices = self._devices[node.name]
        return NodeSamples(
            history=self._history,
            cards=cards,
            counted=devices,
            has_mps=has_mps(node),
            is_older=self._decoded.read_at_s > self._history.now_s + _SAME_TIME_S,
            names_plain_holders=self._unnamed_families.isdisjoint(d.kind.family for d in devices),
            is_custom=self._measurement.is_custom,
        )

    def result(
        self, accounts: Sequence[NodeAccount], selection: PodFilter | None
    ) -> MeasuredResult:
        history, measurement = self._history, self._measurement
        contested = [c for a in accounts for cards in a.joined.contested.values() for c in cards]
        counter = HourCounter(
            history, self._decoded.pods, selection, (*self._cards.foreign, *contested)
        )
        shown = [account for account in accounts if selection is None or account.holders]
        gaps = Gaps(
            history, shown, self._devices, self._cards.nodes, is_custom=measurement.is_custom
        )
        use = counter.report(measurement.source, accounts)
        use = msgspec.structs.replace(use, unmeasured_nodes=tuple(gaps.nodes))
        problems = [_problem(measurement, text) for text in self._problems(accounts)]
        if not (use.total.allocated_hours or problems) and (
            reason := self._why_empty(accounts, gaps)
        ):
            return failure(msgspec.structs.replace(measurement, error=reason))
        notes = [*gaps.notes(), *self._notes(accounts)]
        return MeasuredResult(use=use, problems=problems, notes=notes)

    def _problems(self, accounts: Sequence[NodeAccount]) -> Iterator[str]:
        for warning in sorted(self._history.warnings)[:1]:
            yield f"samples may be missing: {warning}"
        contested = [
            (holder, cards)
            for account in accounts
            for holder in account.holders
            if (cards := account.joined.contested.get(holder.name))
        ]
        if contested:
            holder, cards = contested[0]
            others = (
                f", as for {pluralize(len(contested) - 1, 'other pod')}" if contested[1:] else ""
            )
            yield (
                f"it shows {holder.name} on {len(cards)} cards, but the pod has "
                f"{len(holder.cards)}{others}. These are not judged. {self._other_clusters()}"
            )

    def _why_empty(self, accounts: Sequence[NodeAccount], gaps: Gaps) -> str:
        """Return why no hours were counted, or '' if there were none to count."""
        history = self._history
        if not (history.has_samples.any() or any(c.is_measured for c in history.cards.values())):
            return self._why_no_samples(gaps)
        if self._cards.foreign and not self._cards.nodes:
            return f"{self._foreign_hosts()} Check that it is this cluster's."
        # The nodes without samples may have another vendor's devices.
        measured = [a for a in accounts if a.usage.name in self._cards.nodes] or accounts
        cards = (card for account in measured for card in account.cards if card.cell.shares)
        if all(card.reading and card.reading.is_certain for card in cards):
            return ""
        if self._measurement.is_custom:
            return "No series in the window names a pod. Return the labels namespace and pod."
        if not any(d.kind.family == "NVIDIA" for own in self._devices.values() for d in own):
            return "No series in the window names a pod. Turn on the exporter's pod labels."
        has_claims = any(map(claim_keys, self._decoded.pods))
        variable = "KUBERNETES_ENABLE_DRA" if has_claims else "DCGM_EXPORTER_KUBERNETES"
        return f"No series in the window names a pod. Set {variable}=true in the DCGM exporter."

    def _why_no_samples(self, gaps: Gaps) -> str:
        if self._measurement.is_custom:
            return "The queries found no samples. Pass a --prometheus-query that returns series."
        missing = " ".join(gaps.notes()) or tried()
        if self._history.cards:
            return missing
        matcher = " Check --prometheus-matcher too." if self._measurement.has_matcher else ""
        return (
            f"The queries found no samples. {missing} Check that it scrapes the devices' "
            f"exporter.{matcher}"
        )

    def _notes(self, accounts: Sequence[NodeAccount]) -> Iterator[str]:
        history = self._history
        if history.has_invalid_values:
            yield "Some utilization was outside 0 to 100%, so the measured hours may be wrong."
        age_s = history.now_s - present_s(self._decoded) if is_dated(self._decoded) else 0.0
        if age_s > _OLD_INPUT_S:
            yield f"The input is {format_age(age_s)} older than the samples, so its pods may have ended."
        if sliced := [account for account in accounts if account.joined.cards_found]:
            first = sliced[0]
            more = f" So do {pluralize(len(sliced) - 1, 'other node')}." if sliced[1:] else ""
            yield (
                f"{first.usage.name} offers {first.usage.usable} devices, but Prometheus has "
                f"{pluralize(first.joined.cards_found, 'card')}.{more} Its free devices may be time "
                "slices, and are not counted as waste. Set the label nvidia.com/gpu.replicas."
            )
        if self._cards.unplaced and not self._measurement.is_custom:
            yield (
                f"The node of {pluralize(len(self._cards.unplaced), 'measured card')} is unknown. "
                "Let the scrape job set the label `node`."
            )
        if self._cards.foreign:
            yield f"{self._foreign_hosts()} They were left out. {self._other_clusters()}"
            return
        named = {pod for card in history.cards.values() for pod in card.pods}
        lacking = len(named - {pod.key for pod in self._decoded.pods})
        if lacking * 2 >= len(named) > 0:
            yield (
                f"The input lacks {lacking} of the {pluralize(len(named), 'pod')} that Prometheus "
                f"now measures. {self._other_clusters()}"
            )

    def _foreign_hosts(self) -> str:
        foreign = self._cards.foreign
        hosts = join_truncated(
            sorted({max(card.hosts, key=_is_node, default=card.cluster) for card in foreign}),
            limit=1,
        )
        return f"{pluralize_is(len(foreign), 'measured card')} on no node of the input ({hosts})."

    def _other_clusters(self) -> str:
        if self._measurement.is_custom:
            return "If it covers other clusters too, select this one in --prometheus-query."
        ours = Counter(card.cluster for cards in self._cards.nodes.values() for card in cards)
        # The label's value is a suggestion only if it is harmless on a command line.
        name = next(iter(ours)) if len(ours) == 1 else ""
        value = name if name.replace("-", "").replace("_", "").isalnum() else "NAME"
        return f"If it covers other clusters too, add `--prometheus-matcher cluster={value}`."


def _is_node(host: str) -> tuple[bool, str]:
    return not is_exporter(host), host


def _problem(measurement: Measurement, message: str) -> InputProblem:
    name = f"Prometheus {measurement.source}"
    return InputProblem(source="", object=name, message=message, is_blocking=True)
