"""Compares what `consolidate` saves with what Karpenter saves, at the same prices."""

import json
import os
import shutil
import subprocess
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from msgspec.structs import replace

from tools.verification import karpenter_cloud as cloud
from tools.verification import karpenter_runner
from tools.verification.api import Object
from tools.verification.checker import Result, Verdict
from tools.verification.consolidation_cases import ConsolidationCase, generate
from tools.verification.consolidation_testbed import ConsolidationTestbed, Layout
from tools.verification.karpenter_runner import CASES_PER_PLANE, Answer, running_karpenter
from tools.verification.runner import COMMAND_TIMEOUT_S, GO_ENVIRONMENT, Options

CONTROLLERS = ("--controllers=daemonset,replicaset,disruption",)
LISTED_REASONS = {"NotReplicated", "DependsOnSchedulingOrder", "ScaleDownDisabledAnnotation"}
"""Why `consolidate` keeps nodes that Karpenter removes, by docs/reference/differences.md."""


def run(
    options: Options, names: Sequence[str], report: Callable[[ConsolidationCase, Result], None]
) -> None:
    """Run the cases, and keep the input and the answer of those that do not agree."""

    def run_plane(cases: Sequence[ConsolidationCase]) -> None:
        setup = replace(karpenter_runner.SETUP, controller_flags=CONTROLLERS)
        with ThreadPoolExecutor(1) as pool:
            with running_karpenter(options.programs, setup, has_overlays=False) as client:
                testbed = ConsolidationTestbed(client)
                testbed.launch(cases)
                testbed.fill(cases)
                dumps, before = testbed.dump_cases(cases), testbed.layouts()
                answers = [pool.submit(_ask, options, case, dumps[case.name]) for case in cases]
                testbed.consolidate(cases)
                after = testbed.layouts()
            for case, answer in zip(cases, answers, strict=True):
                result = _check(case, answer.result(), before[case.name], after[case.name])
                if result.verdict is Verdict.AGREE:
                    shutil.rmtree(_folder(options, case))
                report(case, result)

    os.environ.update(GO_ENVIRONMENT)
    cases = [generate(options.seed, int(name.removeprefix("case-"))) for name in names]
    starts = range(0, len(cases), CASES_PER_PLANE)
    with ThreadPoolExecutor(options.jobs) as planes:
        list(planes.map(run_plane, (cases[start : start + CASES_PER_PLANE] for start in starts)))


def _folder(options: Options, case: ConsolidationCase) -> Path:
    return options.output / f"consolidation-{options.seed}-{case.name}"


def _ask(options: Options, case: ConsolidationCase, dump: list[Object]) -> Answer:
    folder = _folder(options, case)
    folder.mkdir(parents=True, exist_ok=True)
    listing = {"apiVersion": "v1", "kind": "List", "items": dump}
    (folder / "cluster.json").write_text(json.dumps(listing))
    rows = (f"{name},{machine.price}\n" for name, machine in cloud.MACHINES.items())
    (folder / "prices.csv").write_text("instance_type,price\n" + "".join(rows))
    done = subprocess.run(
        [*options.executable, "consolidate", "cluster.json", "--prices=prices.csv", "-o", "json"],
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=COMMAND_TIMEOUT_S,
        check=False,
    )
    (folder / "answer.json").write_text(done.stdout)
    return done


def _check(case: ConsolidationCase, done: Answer, before: Layout, after: Layout) -> Result:
    if done.returncode not in {0, 1} or not done.stdout:
        return Result(Verdict.ERROR, detail=done.stderr.strip())
    report = json.loads(done.stdout)
    ours = report["saving"] + sum(node["saving"] for node in report["replaceable"])
    theirs = _price(before) - _price(after)
    detail = (
        f"saves {ours:g} and Karpenter {theirs:g}, with {', '.join(case.features)}. "
        f"It has turned {_describe(before)} into {_describe(after)}"
    )
    if done.returncode:
        return Result(Verdict.INCOMPLETE, detail=detail)
    if round(ours - theirs, 3) == 0:
        return Result(Verdict.AGREE, ours > 0, detail)
    if ours > theirs:
        return Result(Verdict.FALSE_YES, ours > 0, detail)
    # `consolidate` replaces a node as a whole. Karpenter also merges nodes and splits their pods.
    wholes = {node.workloads for node in before.values()}
    regroups = any(
        node.workloads not in wholes for name, node in after.items() if name not in before
    )
    is_listed = regroups or any(node["reason"] in LISTED_REASONS for node in report["kept"])
    return Result(Verdict.LISTED if is_listed else Verdict.FALSE_NO, ours > 0, detail)


def _price(layout: Layout) -> float:
    return sum(cloud.MACHINES[node.instance_type].price for node in layout.values())


def _describe(layout: Layout) -> str:
    nodes = (
        f"{node.instance_type} [{' '.join(sorted(name.rpartition('-')[2] for name in node.workloads))}]"
        for node in layout.values()
    )
    return ", ".join(nodes) or "nothing"
