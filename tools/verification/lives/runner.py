"""Leads lives side by side, judges their recordings in other processes, and prints the results."""

import gc
import os
import shutil
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor, Future, ProcessPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from multiprocessing import get_context
from pathlib import Path
from statistics import median

from tests.support.peers import unset_variables
from tools.addons.build import OPERATORS, addon_dir
from tools.verification.api import ApiError
from tools.verification.lives import checker, recording
from tools.verification.lives.driver import Driver, Script, StalledError
from tools.verification.lives.generator import STOPPED_PROCESSES, Life, generate
from tools.verification.lives.questions import Examiner
from tools.verification.lives.testbed import Testbed, running_testbed
from tools.verification.lives.waiter import WaitResult
from tools.verification.runner import Options

LIVES_AT_ONCE = 16
TICK_S = 0.05
JUDGE_NICENESS = 10
"""The controllers must not wait for the judges."""
GC_ALLOCATIONS = 100_000
DELAY_GOAL_S = 3
SAVED_PER_RULE = 3
"""Of each life. A wrong answer mostly stays for many moments."""


@dataclass
class Outcome:
    """The number of violations of each rule, and the first one's folder and detail."""

    life: Life
    moments: int = 0
    live_reads: int = 0
    waits: list[WaitResult] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)
    examples: dict[str, str] = field(default_factory=dict)

    def add(self, violation: checker.Violation, output: Path) -> None:
        self.counts[violation.rule] += 1
        if self.counts[violation.rule] <= SAVED_PER_RULE:
            folder = violation.save(output, self.life)
            self.examples.setdefault(violation.rule, f"{folder}: {violation.detail}")


def run(options: Options, numbers: Sequence[int]) -> int:
    """Lead and judge the lives with these numbers, and return the exit code."""
    if not all(addon_dir(name).exists() for name in OPERATORS):
        sys.exit("An operator is missing: run `make operators`.")
    if unset_variables("kueue"):
        sys.exit("Kueue is missing: set KUEUE, as tools/controlplane/README.md describes.")
    start_s, output = time.monotonic(), options.output
    recordings = output / "recordings"
    recordings.mkdir(parents=True, exist_ok=True)
    futures: list[Future[Outcome]] = []
    lives = [generate(options.seed, number) for number in dict.fromkeys(numbers)]
    with _pool(options.jobs, JUDGE_NICENESS) as judges, _pool(1, 0) as reader:

        def finish(driver: Driver, error: Exception | None) -> None:
            life, recorded = driver.life, driver.recording()
            shutil.rmtree(output / life.name, ignore_errors=True)
            outcome = Outcome(life, live_reads=driver.live_reads, waits=driver.waits)
            for violation in driver.violations:
                outcome.add(violation, output)
            if error:
                outcome.counts["testbed-error"] += 1
                outcome.examples["testbed-error"] = f"{life}: {error}"
            recorded.save(recordings)
            futures.append(judges.submit(_judge, recorded, outcome, output))
            print(f"{len(futures)} of {len(lives)}: {life} {error or ''}", file=sys.stderr)

        with running_testbed(options.programs) as testbed:
            for group in _groups(lives):
                _lead(group, testbed, reader, finish)
        return _summarize([future.result() for future in futures], start_s)


def replay(paths: Sequence[Path], numbers: Sequence[str] | None, output: Path, jobs: int) -> int:
    """Judge recorded lives, and return the exit code."""
    start_s = time.monotonic()
    files = [
        file
        for path in paths
        for file in (sorted(path.rglob(f"*{recording.SUFFIX}")) if path.is_dir() else [path])
    ]
    futures = []
    with _pool(jobs, 0) as judges:
        for recorded in map(recording.load, files):
            if numbers and recorded.life.name.removeprefix("life-") not in numbers:
                continue
            # Only a cluster can repeat a live read, so those violations stay.
            for folder in (output / recorded.life.name).glob("*"):
                if not folder.name.startswith("live-"):
                    shutil.rmtree(folder)
            futures.append(judges.submit(_judge, recorded, Outcome(recorded.life), output))
        if not futures:
            sys.exit("There is no such recording: name the --output of a run with --lives.")
        return _summarize([future.result() for future in futures], start_s)


def _pool(workers: int, niceness: int) -> Executor:
    return ProcessPoolExecutor(workers, get_context("spawn"), _prepare_worker, (niceness,))


def _prepare_worker(niceness: int) -> None:
    os.nice(niceness)
    # The command line never collects garbage, and is slower if it has to.
    gc.set_threshold(GC_ALLOCATIONS)


def _groups(lives: list[Life]) -> Iterator[list[Life]]:
    """Yield the lives that stop no process, and then those that stop the same ones."""
    yield [life for life in lives if life.fault not in STOPPED_PROCESSES]
    for fault in STOPPED_PROCESSES:
        group = [life for life in lives if life.fault == fault]
        for start in range(0, len(group), LIVES_AT_ONCE):
            yield group[start : start + LIVES_AT_ONCE]


def _lead(
    lives: list[Life],
    testbed: Testbed,
    reader: Executor,
    finish: Callable[[Driver, Exception | None], None],
) -> None:
    waiting = list(reversed(lives))
    scripts: dict[Driver, Script] = {}
    with ExitStack() as stack:
        while waiting or scripts:
            if waiting and len(scripts) < LIVES_AT_ONCE:
                driver = Driver(waiting.pop(), testbed, reader)
                scripts[driver] = driver.script()
            time.sleep(TICK_S)
            for driver, script in list(scripts.items()):
                testbed.refresh()
                try:
                    next(script)
                except (StopIteration, StalledError, ApiError) as end:
                    del scripts[driver]
                    finish(driver, None if isinstance(end, StopIteration) else end)
                    if driver.is_stopped:
                        continue
                    testbed.remove(driver.life.name)
            if scripts and not waiting and all(d.wants_stop and not d.is_stopped for d in scripts):
                for driver in scripts:
                    driver.is_stopped = True
                    stack.callback(testbed.remove, driver.life.name)
                stack.enter_context(testbed.stopped(STOPPED_PROCESSES[lives[0].fault]))


def _judge(recorded: recording.Recording, outcome: Outcome, output: Path) -> Outcome:
    examiner = Examiner(recorded.life)
    for moment in checker.moments(recorded):
        outcome.moments += 1
        for violation in examiner.violations(moment):
            outcome.add(violation, output)
    return outcome


def _print_waits(outcomes: list[Outcome]) -> None:
    """A long delay is no violation, since the lives and the judges keep the machine busy."""
    waits = [(outcome.life, wait) for outcome in outcomes for wait in outcome.waits]
    if not waits:
        return
    print()
    for name, is_faulty in (("healthy", False), ("faulty", True)):
        lives = sum(bool(outcome.life.fault) == is_faulty for outcome in outcomes)
        codes = Counter(wait.exit_code for life, wait in waits if bool(life.fault) == is_faulty)
        ends = ", ".join(f"{count} with {code}" for code, count in sorted(codes.items()))
        print(f"Ends of --wait in {lives} {name} lives: {ends or 'none'}.")
    delays = [(wait.delay_s, life.name) for life, wait in waits if wait.delay_s is not None]
    if delays:
        longest_s, slowest = max(delays)
        print(
            f"From a job's start to the exit, in {len(delays)} waits: median "
            f"{median(delay_s for delay_s, _ in delays):.2f} s, maximum {longest_s:.2f} s "
            f"({slowest}), {sum(delay_s > DELAY_GOAL_S for delay_s, _ in delays)} above {DELAY_GOAL_S} s."
        )


def _summarize(outcomes: list[Outcome], start_s: float) -> int:
    by_rule: dict[str, list[Outcome]] = defaultdict(list)
    for outcome in outcomes:
        for rule in outcome.counts:
            by_rule[rule].append(outcome)
    for rule, violators in sorted(by_rule.items()):
        count = sum(outcome.counts[rule] for outcome in violators)
        print(f"\n{rule}: {count} times in {len(violators)} lives")
        for outcome in violators:
            print(f"  {outcome.examples[rule]}")
    _print_waits(outcomes)
    print(
        f"\n{sum(bool(outcome.counts) for outcome in outcomes)} of {len(outcomes)} lives have a "
        f"violation, in {sum(outcome.moments for outcome in outcomes)} dumps and "
        f"{sum(outcome.live_reads for outcome in outcomes)} live reads. "
        f"Took {time.monotonic() - start_s:.0f} s."
    )
    return 1 if by_rule else 0
