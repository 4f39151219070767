"""Compare what the jobs saw with what each suite expects, and print the outcome."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from tests.compat.harness.files import ROOT, fixtures_of, read_json
from tests.compat.harness.release import Job
from tests.compat.harness.runner import JobRunner

BREAKS_SHOWN = 5
CORRECTIONS = ROOT / "tests/corrected-results.txt"


def expected_file(suite: str) -> Path:
    return fixtures_of(suite) / "expected.json.gz"


def check_suites(runner: JobRunner, suites: Mapping[str, Sequence[Job]]) -> bool:
    # Queue everything first, so that no worker idles while a suite's last job ends.
    for jobs in suites.values():
        runner.start(jobs)
    outcomes = Counter()
    for suite, jobs in suites.items():
        outcomes += check_suite(suite, runner.observe(jobs))
    print(f"{outcomes['passed']} passed, {outcomes['failed']} failed")
    return not outcomes["failed"] and not runner.crashed


def check_suite(suite: str, seen: dict) -> Counter:
    """Print the failures and a line of totals by group; count what passed and failed."""
    corrections = read_corrections()
    passed, counted = Counter(), Counter()
    for check, expected in read_json(expected_file(suite)).items():
        found = [("", "is gone, or could not be run")]
        if check in seen:
            found = list(breaks(expected, seen[check]))
        failures = []
        for path, problem in found:
            subject = f"{suite} {check} {path}".strip()
            if any(fnmatchcase(subject, pattern) for pattern in corrections):
                print(f"CORRECTED {subject} {problem}")
            else:
                failures.append(f"{path} {problem}".strip())
        group = check.partition(":")[0]
        counted[group] += 1
        if failures:
            print(f"FAIL {suite} {check} {summary(failures)}")
        else:
            passed[group] += 1
    totals = ", ".join(f"{group} {passed[group]}/{count}" for group, count in counted.items())
    print(f"{suite}: {totals}", flush=True)
    return Counter(passed=passed.total(), failed=counted.total() - passed.total())


def read_corrections() -> list[str]:
    """Return the patterns of the declared differences. A line without a reason declares none."""
    patterns = []
    for line in CORRECTIONS.read_text("utf-8").splitlines():
        pattern, _, reason = line.partition(" # ")
        if reason.strip():
            patterns.append(pattern)
    return patterns


def breaks(old, new, path="") -> Iterator[tuple[str, str]]:
    """Yield the path and the problem wherever `new` does not cover `old`.

    Additions are fine, except to the lists under `$atMost`. What is under `$ifAny` is compared
    only if this run saw any of it.
    """
    if not (isinstance(old, dict) and isinstance(new, dict)):
        if old != new:
            yield path, f"was {old!r:.100}, is {new!r:.100}"
        return
    for key, value in old.items():
        if key == "$atMost":
            for required in new.get(key, ()):
                if required not in value:
                    yield f"{path}/{required}", "is newly required"
        elif key == "$ifAny" and not new.get(key):
            continue
        elif key not in new:
            yield f"{path}/{key}", "is gone"
        else:
            yield from breaks(value, new[key], f"{path}/{key}")


def summary(found: list[str]) -> str:
    text = "; ".join(found[:BREAKS_SHOWN])
    if len(found) > BREAKS_SHOWN:
        text += f" (+{len(found) - BREAKS_SHOWN})"
    return text
