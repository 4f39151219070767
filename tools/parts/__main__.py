"""Run the slow checks of tests/parts.toml: all of them, or a choice.

A run goes on after a failure. It leaves out a part that has passed since the last change to what the
part covers, unless you name it. The exit status is 1 if any part failed or did not run.
"""

import argparse
import sys
import textwrap
from collections.abc import Sequence
from datetime import date

from tools.parts import choice
from tools.parts.parts import ROOT, Part, PartsError, read_parts
from tools.parts.runner import run_parts


def main(argv: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.parts", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="a part, or a group such as e2e")
    parser.add_argument("--since", metavar="COMMIT", help="the parts that later changes touch")
    parser.add_argument("--night", type=date.fromisoformat, metavar="DATE", help="that night's")
    parser.add_argument("--list", action="store_true", help="print the parts and run nothing")
    options = parser.parse_args(argv)
    try:
        parts = read_parts()
        if options.night:
            parts = choice.turn_of(parts, options.night)
        if options.names:
            parts = choice.named(parts, options.names)
        if options.since is not None:
            parts = choice.touched(parts, choice.changed_paths(options.since))
    except PartsError as error:
        parser.error(str(error))
    print_parts(parts)
    if options.list or not parts:
        return 0
    is_named = set(options.names) >= {part.name for part in parts}
    resumes = not (is_named or options.night)
    return 0 if run_parts(parts, ROOT / "build/parts", resumes=resumes) else 1


def print_parts(parts: Sequence[Part]) -> None:
    for part in parts:
        head = f"{part.name:26} {part.minutes:2} min  "
        print(
            textwrap.fill(part.checks, 80, initial_indent=head, subsequent_indent=" " * len(head))
        )
    minutes = sum(part.minutes for part in parts)
    print(f"Parts: {len(parts)}. Minutes without builds: {minutes}.", flush=True)


if __name__ == "__main__":
    sys.exit(main())
