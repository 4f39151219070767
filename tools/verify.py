"""Compare `why`, `plan`, `headroom` and `consolidate` with a real control plane.

Generates clusters and manifests, runs the installed executable on their dumps, and then creates the
pods, adds the planned nodes and drains the removable ones. The dumps also get objects that cannot
affect a case, and needless doubts are counted. Exits with 1 if a goal is missed.
With --dra, all GPU pods have claims or are backed by a DeviceClass, and quotas charge the claims.
With --manifests, kubectl and Helm apply whole manifests instead: updates, charts, suspended and
misspelt ones. A third of them are for the real JobSet, LeaderWorkerSet and KubeRay operators.
With --karpenter, the real Karpenter of `make addons` decides on the scale-ups of jobs, and with
--consolidation it consolidates the clusters on which `consolidate` has run.
With --lives, real operators start workloads, and `why` is asked about each moment of their lives.
Both that and --manifests need `make operators`, and --lives needs Kueue in $KUEUE.
Needs `make controlplane kubectl`. docs/development/verification.md describes the method.
"""

import argparse
import shutil
import sys
import time
from contextlib import suppress
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.e2e.support.controlplane import MISSING, all_programs
from tools.verification import (
    consolidation_runner,
    karpenter_runner,
    manifest_runner,
    runner,
    summary,
)
from tools.verification.checker import Result, Verdict
from tools.verification.consolidation_cases import ConsolidationCase
from tools.verification.karpenter_cases import ScaleUpCase
from tools.verification.lives import runner as life_runner
from tools.verification.manifest_cases import ManifestCase
from tools.verification.scenario import Case

PROGRESS_CASES = 100


def new_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, help="required, except with --replay")
    parser.add_argument("--cases", type=int, help="number of cases (default: 2000, or 100 lives)")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--dra", action="store_true", help="get GPUs through DRA")
    mode.add_argument("--karpenter", action="store_true", help="let Karpenter decide on scale-ups")
    mode.add_argument("--consolidation", action="store_true", help="let Karpenter remove nodes")
    mode.add_argument("--manifests", action="store_true", help="apply with kubectl and Helm")
    mode.add_argument("--lives", action="store_true", help="ask about whole lives of workloads")
    mode.add_argument(
        "--replay",
        type=Path,
        nargs="+",
        metavar="PATH",
        help="judge recorded lives again, without a cluster: files, or folders of them",
    )
    parser.add_argument("--case", action="append", help="run only this case, such as 12.3")
    parser.add_argument(
        "--jobs", type=int, default=2, help="control planes, or judges of lives (default: 2)"
    )
    parser.add_argument(
        "--executable",
        default=str(Path(sys.executable).with_name("springtide")),
        help="default: the springtide beside this interpreter; lives always use the importable one",
    )
    parser.add_argument(
        "--output",
        type=Path,
        default=Path("build/verify"),
        help="gets a folder for each case that does not agree (default: build/verify)",
    )
    return parser


def main(arguments: list[str] | None = None) -> int:
    parser = new_parser()
    args = parser.parse_args(arguments)
    if args.replay:
        return life_runner.replay(args.replay, args.case, args.output, args.jobs)
    if args.seed is None:
        parser.error("--seed is required")
    if (programs := all_programs()) is None:
        parser.error(MISSING)
    if (executable := shutil.which(args.executable)) is None:
        parser.error(f"{args.executable} is not an executable")
    options = runner.Options(
        seed=args.seed,
        executable=[str(Path(executable).absolute())],
        programs=programs,
        output=args.output,
        jobs=args.jobs,
        is_dra=args.dra,
    )
    if args.lives:
        return life_runner.run(
            options, [int(name) for name in args.case or range(args.cases or 100)]
        )
    return compare(parser, args, options)


def compare(
    parser: argparse.ArgumentParser, args: argparse.Namespace, options: runner.Options
) -> int:
    has_karpenter = args.karpenter or args.consolidation
    names = args.case or (karpenter_runner if has_karpenter else runner).case_names(
        args.cases or 2000
    )
    results: list[tuple[str, Result]] = []

    def report(case: Case | ManifestCase | ScaleUpCase | ConsolidationCase, result: Result) -> None:
        results.append((case.command, result))
        if args.case or result.verdict is not Verdict.AGREE:
            print(f"{case.name} {case.command}: {result.verdict}: {result.detail}", file=sys.stderr)
        if len(results) % PROGRESS_CASES == 0:
            print(f"{len(results)} of {len(names)} cases", file=sys.stderr)

    start_s = time.monotonic()
    with suppress(KeyboardInterrupt):
        if has_karpenter:
            (karpenter_runner if args.karpenter else consolidation_runner).run(
                options, names, report
            )
        else:
            (manifest_runner if args.manifests else runner).run(options, names, report)
    if not results:
        parser.error("no case has run")
    print(summary.table(results))
    print(f"\nTook {time.monotonic() - start_s:.0f} s. Disagreements are in {args.output}.")
    shares = karpenter_runner.MAX_SHARES if has_karpenter else summary.MAX_SHARES
    missed = summary.missed_goals(results, is_sample=not args.case, max_shares=shares)
    if len(results) < len(set(names)):
        missed.append(f"only {len(results)} of {len(names)} cases have run")
    for message in missed:
        print(f"Missed: {message}.")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
