"""Compare what the jobs saw with what each release expects, and print the outcome."""

from collections import Counter
from collections.abc import Iterator, Sequence

from tests.compat.harness.release import Release
from tests.compat.harness.runner import JobRunner

BREAKS_SHOWN = 5


def check_releases(runner: JobRunner, releases: Sequence[Release]) -> bool:
    # Queue everything first, so that no worker idles while a release's last job ends.
    for release in releases:
        runner.start(release.jobs())
    outcomes = Counter()
    for release in releases:
        outcomes += check_release(release, runner.observe(release.jobs()))
    print(f"{outcomes['passed']} passed, {outcomes['failed']} failed")
    return not outcomes["failed"]


def check_release(release: Release, seen: dict) -> Counter:
    """Print the failures and a line of totals by group; count what passed and failed."""
    corrections = release.corrections()
    passed, counted = Counter(), Counter()
    for check, expected in release.expected().items():
        group = check.partition(":")[0]
        if check not in seen:
            print(f"FAIL {release.version} {check}: gone, or could not be run")
        elif not (found := list(breaks(expected, seen[check]))):
            passed[group] += 1
        elif check in corrections:
            print(f"CORRECTED {release.version} {check}: {corrections[check]} ({summary(found)})")
            continue
        else:
            print(f"FAIL {release.version} {check}: {summary(found)}")
        counted[group] += 1
    totals = ", ".join(f"{group} {passed[group]}/{count}" for group, count in counted.items())
    print(f"{release.version}: {totals or 'nothing added'}", flush=True)
    return Counter(passed=passed.total(), failed=counted.total() - passed.total())


def breaks(old, new, path="") -> Iterator[str]:
    """Yield where `new` does not cover `old`.

    Additions are fine, except to the lists under `$atMost`. What is under `$ifAny` is compared
    only if this run saw any of it.
    """
    if not (isinstance(old, dict) and isinstance(new, dict)):
        if old != new:
            yield f"{path}: was {old!r:.100}, is {new!r:.100}"
        return
    for key, value in old.items():
        if key == "$atMost":
            for required in new.get(key, ()):
                if required not in value:
                    yield f"{path}: {required} is newly required"
        elif key == "$ifAny" and not new.get(key):
            continue
        elif key not in new:
            yield f"{path}/{key} is gone"
        else:
            yield from breaks(value, new[key], f"{path}/{key}")


def summary(found: list[str]) -> str:
    text = "; ".join(found[:BREAKS_SHOWN])
    if len(found) > BREAKS_SHOWN:
        text += f" (+{len(found) - BREAKS_SHOWN})"
    return text
