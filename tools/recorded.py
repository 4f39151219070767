"""Replay recordings of upstream programs through the production code.

    tools/recorded.py {kube,hami,hami-live,autoscaler,npu} PATH... [--topic T] [--show N] [--strict]

PATH is a recording (`*.jsonl.gz`) or a directory of them. Differences are printed with their
scenario ID; `--strict` reproduces HAMi's placement quirks. The last line is `N passed, N failed, N
skipped`. Intentional differences and unsupported features count as skipped, by reason.
"""

import argparse
import gzip
import json
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tools.replay import (
    autoscaler,
    autoscaler_cluster_state,
    autoscaler_scale_down,
    autoscaler_scale_up,
    base,
    configurations,
    hami,
    hami_live,
    kube,
    kube_attempt,
    npu,
)

Case = dict[str, Any]


class CaseResult(NamedTuple):
    """The matches, differences and skips of one case."""

    passed: int
    differences: list[str]
    skipped: Mapping[str, int]


def compared(differences: list[str]) -> CaseResult:
    """Return the result of a case with a single comparison."""
    return CaseResult(not differences, differences, {})


def skipped(reason: str) -> CaseResult:
    return CaseResult(0, [], {reason: 1})


Replay = Callable[[Case, Path], CaseResult]


def main(arguments: list[str] | None = None) -> int:
    options = _parser().parse_args(arguments)
    if options.strict and options.peer != "hami":
        print("--strict applies only to hami.", file=sys.stderr)
        return 2
    replay = replay_hami_strictly if options.strict else REPLAYS[options.peer]
    passed, failed, shown = 0, 0, 0
    reasons: Counter[str] = Counter()
    for path, case in _cases(options.paths):
        if not case["id"].startswith(options.topic):
            continue
        outcome = replay(case, path)
        passed += outcome.passed
        failed += len(outcome.differences)
        reasons.update(outcome.skipped)
        if outcome.differences and shown < options.show:
            shown += 1
            for difference in outcome.differences:
                print(f"{case['id']}: {difference}")
    for reason, count in reasons.most_common():
        print(f"skipped {count}: {reason}")
    print(f"{passed} passed, {failed} failed, {reasons.total()} skipped")
    return 1 if failed else 0


def replay_kube(case: Case, path: Path) -> CaseResult:
    """Replay one kube-scheduler case."""
    kind = path.name.removesuffix(".jsonl.gz")
    if kind in PLAIN:
        differences = PLAIN[kind](case)
        if differences and kind == "quantities" and base.is_listed_difference(case):
            return skipped("quantity outside 64 bits, negative or with an extreme exponent")
        return compared(differences)
    differences = kube.replay_filters(case)
    if differences and kube_attempt.is_listed_difference(case, differences):
        return skipped("preemption subtracts terminating pods from topology spread counts")
    return compared(differences)


def replay_hami(case: Case, path: Path) -> CaseResult:
    """Replay one HAMi scenario; each step counts separately."""
    return _hami_outcome(case, path, is_strict=False)


def replay_hami_strictly(case: Case, path: Path) -> CaseResult:
    """Replay one HAMi scenario in strict mode."""
    return _hami_outcome(case, path, is_strict=True)


def _hami_outcome(case: Case, path: Path, *, is_strict: bool) -> CaseResult:
    configs = _configs(path.with_name("configs.json"))
    report = hami.replay(case, configs, is_strict=is_strict)
    mismatches = [f"{case['id']}: {text}" for text in report.table_mismatches]
    return CaseResult(report.equal, [*report.differences, *mismatches], report.skipped)


def replay_hami_live(case: Case, path: Path) -> CaseResult:
    """Replay one HAMi scenario through the extender's scheduler."""
    report = hami_live.replay(case, _configs(path.with_name("configs.json")))
    return CaseResult(report.equal, report.differences, report.skipped)


def replay_autoscaler(case: Case, _path: Path) -> CaseResult:
    """Replay one Cluster Autoscaler case."""
    replay = AUTOSCALER.get(case["kind"])
    if replay is None:
        return skipped(f"not built yet: {case['kind']}")
    reason = autoscaler.skip_reason(case)
    if reason:
        return skipped(reason)
    differences = replay(case)
    if differences and case["kind"] in LISTED_DIFFERENCES:
        listed = LISTED_DIFFERENCES[case["kind"]](case)
        if listed is not None:
            return skipped(listed)
    return compared(differences)


def replay_npu(case: Case, _path: Path) -> CaseResult:
    """Replay one scenario of the Ascend plugin's recordings."""
    differences, reason = npu.replay(case)
    return skipped(reason) if reason and not differences else compared(differences)


@cache
def _configs(path: Path) -> dict[str, str]:
    configs: dict[str, str] = json.loads(path.read_text())
    return configs


PLAIN: dict[str, Callable[[Case], list[str]]] = {
    "quantities": base.replay_quantity,
    "selectors": base.replay_selector,
    "tolerations": base.replay_toleration,
    "configurations": configurations.replay_configuration,
}
AUTOSCALER: Mapping[str, Callable[[Case], list[str]]] = {
    **autoscaler.REPLAYS,
    "cluster-state": autoscaler_cluster_state.replay_cluster_state,
    "scale-down": autoscaler_scale_down.replay_scale_down,
    "scale-up": autoscaler_scale_up.replay_scale_up,
}
LISTED_DIFFERENCES = {
    "scale-down": autoscaler_scale_down.listed_difference,
    "scale-up": autoscaler_scale_up.listed_difference,
}
REPLAYS: dict[str, Replay] = {
    "kube": replay_kube,
    "hami": replay_hami,
    "hami-live": replay_hami_live,
    "autoscaler": replay_autoscaler,
    "npu": replay_npu,
}


def _cases(paths: list[Path]) -> Iterator[tuple[Path, Case]]:
    for path in paths:
        for file in sorted(path.glob("*.jsonl.gz")) if path.is_dir() else [path]:
            with gzip.open(file, "rt", encoding="utf-8") as lines:
                for line in lines:
                    yield file, json.loads(line)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("peer", choices=sorted(REPLAYS))
    parser.add_argument("paths", nargs="+", type=Path, metavar="PATH")
    parser.add_argument("--topic", default="", help="only scenarios whose id begins with this")
    parser.add_argument("--show", type=int, default=10, help="number of failed scenarios to print")
    parser.add_argument("--strict", action="store_true", help="reproduce HAMi's quirks")
    return parser


if __name__ == "__main__":
    sys.exit(main())
