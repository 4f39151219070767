"""Compares a replayed step with its recorded outcome.

A known difference is counted in the report, or raises `KnownDifferenceError` if the rest of the
step cannot be compared.
"""

from collections.abc import Mapping, Sequence

from springtide.base.quantity import parse
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.model.device import Allocation
from springtide.model.pod import Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resources import Resources
from tools.replay.hami_defects import HardwareDifferences
from tools.replay.hami_families import Json, RecordedFamily
from tools.replay.hami_format import (
    comparable,
    is_allocation,
    nano,
    sorted_shares,
    texts,
    unpadded,
    usage_of,
    without_profiles,
)
from tools.replay.hami_placement import TOO_FEW, PlacementChecker
from tools.replay.hami_report import KnownDifferenceError, ScenarioReport
from tools.replay.hami_state import State


class Comparison:
    """Collects the current step's differences in `found`.

    `is_any_order`: device order was random.
    `excuse`: the known difference that covers the current step.
    `hardware`: those that cover only some of its values.
    """

    def __init__(
        self,
        kinds: Sequence[RecordedFamily],
        state: State,
        *,
        report: ScenarioReport,
        hardware: HardwareDifferences,
    ) -> None:
        self.found: list[str] = []
        self.is_any_order = False
        self.report = report
        self.kinds = kinds
        self.state = state
        self.excuse = ""
        self.hardware = hardware

    def expect(self, what: str, recorded: object, ours: object) -> None:
        """Record a difference if the values are unequal."""
        if recorded == ours:
            return
        if rule := self.excuse or self.hardware.explain(what, recorded, ours):
            raise KnownDifferenceError(rule)
        self.found.append(f"{what}: recorded {recorded!r}, ours {ours!r}")

    def admission(self, pod: Pod, spec: PodSpec, recorded: Json) -> None:
        """Compare each container's resources after admission."""
        changed = recorded.get("containers", {})
        given = {each.name: each for each in (*pod.spec.init_containers, *pod.spec.containers)}
        for container in (*spec.init_containers, *spec.containers):
            told, kept = changed.get(container.name, {}), given[container.name]
            limits = _amounts(told.get("limits"), kept.limits)
            requests = _amounts(told.get("requests"), kept.requests)
            ours = nano(dict(container.limits))
            self.expect(f"limits of {container.name}", limits, ours)
            # The API server accepts a device's request only if it equals the limit.
            self.expect(
                f"requests of {container.name}",
                requests | limits,
                nano(dict(container.requests)) | ours,
            )

    def senseless(self, refusal: Rejection, pod: Pod, outcome: Json) -> None:
        """Compare a pod with an invalid request; HAMi accepts most of them."""
        if outcome["result"] == "error":
            ours = f"calcScore failed {refusal.text} for pod {pod.name}"
            self.expect("error", outcome["error"], ours)
            return
        if outcome["result"] == "placed":
            raise KnownDifferenceError("senseless quantity")
        self.report.skipped["senseless quantity"] += 1

    def failed(self, ours: Mapping[str, tuple[str, ...]], recorded: Json | None) -> None:
        """Compare rejection reasons. With several families, any may be reported first."""
        told = recorded or {}
        failed = {
            name: told[name] if told.get(name) in reasons else reasons[0]
            for name, reasons in ours.items()
        }
        # HAMi knows the node through another family and reports too few devices.
        for name in failed.keys() & told.keys():
            is_known = name in self.state.registered
            if is_known and told[name] == TOO_FEW and NODE_UNREGISTERED in ours[name]:
                failed[name] = TOO_FEW
                self.report.skipped["registered by others"] += 1
        self.expect("failedNodes", told, failed)

    def scores(
        self, deciding: PlacementChecker, scores: Mapping[str, float], outcome: Json
    ) -> None:
        """Compare the scores of the nodes that fit, and which of them is chosen."""
        recorded = {name: text.lstrip("-") for name, text in outcome["scores"].items()}
        node, best = outcome["node"], max(scores.values())
        is_shared = any(deciding.families_on(name) > 1 for name in scores)
        if is_shared and recorded != texts(scores):
            raise KnownDifferenceError("several families on a node")
        self.expect("scores", recorded, texts(scores))
        self.expect("node", node, node if scores.get(node) == best else sorted(scores))

    def annotations(self, ours: Mapping[str, str], pod: Pod, recorded: Json) -> None:
        """Compare the annotations of a placed pod."""
        is_padded = True
        for key in sorted(filter(is_allocation, ours)):
            theirs, text = self._ordered(recorded.get(key, "")), self._ordered(ours[key])
            if theirs == text:
                continue
            self.expect(key, theirs, unpadded(text))
            is_padded = False
        if not is_padded:
            self.report.skipped["padding"] += 1
            self.state.unpadded.add(pod.uid)
            return
        forms = (
            comparable(each, self.kinds, is_any_order=self.is_any_order)
            for each in (recorded, ours)
        )
        self.expect("annotations", *forms)

    def _ordered(self, text: str) -> str:
        """Sort each container's devices if their order was random."""
        if not self.is_any_order:
            return text
        return ";".join(":".join(sorted(segment.split(":"))) for segment in text.split(";"))

    def read_back(self, pod: Pod, given: tuple[Allocation, ...], node: str) -> None:
        """Compare the usage charged to a pod with its allocation."""
        if pod.is_init_done or (self.state.reads_short and pod.uid in self.state.unpadded):
            return
        held = dict(self.state.ledger.holdings[pod.uid].shares)
        for each in given:
            inventory = self.state.registered[node][each.family]
            shares = self.state.families[each.family].shares(each, inventory)
            self.expect("shares read back", sorted_shares(shares), sorted_shares(held[each.family]))

    def usage(self, recorded: Json) -> None:
        """Compare the use of every card."""
        self.state.ledger.check()
        expected, ours = without_profiles(recorded), usage_of(self.state.ledger)
        if expected != ours and not self.state.reads_short:
            self.state.reread(reads_short=True)
            if usage_of(self.state.ledger) == expected:
                raise KnownDifferenceError("padding")
            self.state.reread(reads_short=False)
        self.expect("usage", expected, ours)

    def quotas(self, recorded: Json) -> None:
        """Compare what namespaces use of their quotas."""
        ours = self.state.limits.recorded_form(self.state.ledger.quotas)
        self.expect("quota", self.state.limits.known(recorded), ours)

    def is_state(self, recorded: Json) -> bool:
        """Return whether usage matches, falling back to HAMi's reading of unpadded lists."""
        expected = without_profiles(recorded["usage"])
        if usage_of(self.state.ledger) != expected:
            self.state.reread(reads_short=True)
        used = self.state.limits.recorded_form(self.state.ledger.quotas)
        is_charged = used == self.state.limits.known(recorded["quota"])
        return is_charged and usage_of(self.state.ledger) == expected


def _amounts(changed: Mapping[str, str] | None, kept: Resources) -> dict[str, int]:
    """Return amounts as the webhook left them."""
    return nano(dict(kept) if changed is None else {k: parse(v) for k, v in changed.items()})
