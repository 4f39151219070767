"""The table of verdicts, and the goals that a run must meet."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

from tools.verification.checker import Result, Verdict

MAX_SHARES = {
    Verdict.FALSE_YES: 0.0,
    Verdict.FALSE_NO: 0.01,
    Verdict.FALSE_NEVER: 0.0,
    Verdict.INCOMPLETE: 0.05,
    Verdict.ERROR: 0.0,
}
# An executable or a generator that leans to one answer would make the other goals easy.
MIN_ANSWER_SHARE = 0.2
# Of the jobs that start in every try. A check that doubts more of them gets switched off.
MAX_DOUBTED_SHARE = 0.02

# Only some kinds of run have these, so they get a column only if they occur.
RARE_VERDICTS = (Verdict.LISTED, Verdict.FALSE_NEVER)

Results = Sequence[tuple[str, Result]]


def table(results: Results) -> str:
    """Return a row for each command, for each GROUP of those named GROUP/NAME, and for all."""
    seen = {result.verdict for _, result in results}
    columns = [verdict for verdict in Verdict if verdict not in RARE_VERDICTS or verdict in seen]
    rows = [["COMMAND", "CASES", "YES", "NO", *(verdict.upper() for verdict in columns)]]
    by_row: dict[str, list[Result]] = defaultdict(list)
    for command, result in results:
        for name in {command, command.partition("/")[0], "all"}:
            by_row[name].append(result)
    for command in (*sorted(by_row.keys() - {"all"}), "all"):
        selected = by_row[command]
        verdicts = Counter(result.verdict for result in selected)
        answers = Counter(result.is_yes for result in selected)
        shares = [f"{answers[is_yes] / len(selected):.0%}" for is_yes in (True, False)]
        rows.append([command, str(len(selected)), *shares, *(str(verdicts[v]) for v in columns)])
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = ["  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows]
    doubted, starting = _doubts(results)
    if starting:
        lines += ["", f"Doubted: {doubted} of the {starting} jobs that start in every try."]
    return "\n".join(lines)


def _doubts(results: Results) -> tuple[int, int]:
    """Return how many jobs are doubted although they start in every try, and how many start so."""
    verdicts = [result.verdict for _, result in results if result.starts]
    return verdicts.count(Verdict.INCOMPLETE), len(verdicts)


def missed_goals(
    results: Results, *, is_sample: bool = True, max_shares: Mapping[Verdict, float] = MAX_SHARES
) -> list[str]:
    """Return a sentence for each missed goal. Only a sample needs both answers."""
    total = len(results)
    verdicts = Counter(result.verdict for _, result in results)
    answers = Counter(result.is_yes for _, result in results)
    missed = [
        f"{verdict}: {verdicts[verdict]} of {total} cases; the goal is at most {share:.0%}"
        for verdict, share in max_shares.items()
        if verdicts[verdict] > share * total
    ]
    doubted, starting = _doubts(results)
    if doubted > MAX_DOUBTED_SHARE * starting:
        missed.append(
            f"doubted: {doubted} of {starting} jobs that start in every try; "
            f"the goal is at most {MAX_DOUBTED_SHARE:.0%}"
        )
    if is_sample:
        missed += [
            f"{label}: {answers[is_yes]} of {total} answers; the goal is at least {MIN_ANSWER_SHARE:.0%}"
            for label, is_yes in (("yes", True), ("no", False))
            if answers[is_yes] < MIN_ANSWER_SHARE * total
        ]
    return missed
