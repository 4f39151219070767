"""Run the demo locally with `python -m examples.rooms`; see README.md."""

import argparse
import asyncio
import sys
from collections.abc import Sequence
from typing import Final

from examples.rooms.demo import DemoOptions, run_demo
from examples.rooms.etcd import EtcdStartError
from examples.rooms.faults import FAULTS

MEMBERS: Final = range(4, 13)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the demo and return 1 if a check failed."""
    parser = _parser()
    options = parser.parse_args(arguments)
    faults = tuple(name for name in options.faults.split(",") if name)
    unknown = [name for name in faults if name not in FAULTS]
    if unknown:
        parser.error(f"--faults: {unknown[0]} is not one of {', '.join(FAULTS)}.")
    if options.members not in MEMBERS:
        parser.error(f"--members: {options.members} is not between 4 and 12.")
    demo_options = DemoOptions(
        seconds=options.seconds,
        members=options.members,
        rooms=options.rooms,
        seed=options.seed,
        faults=faults,
        pace=options.pace,
        folder=options.folder,
        etcd=options.etcd,
    )
    try:
        return 0 if asyncio.run(run_demo(demo_options, _print)).is_ok else 1
    except KeyboardInterrupt:
        return 130
    except EtcdStartError as error:
        parser.error(f"--etcd: {error}")
    except ExceptionGroup as faults:
        # The wipe fault restarts etcd inside a task group.
        cause: Exception | None = faults.subgroup(EtcdStartError)
        while isinstance(cause, ExceptionGroup):
            cause = cause.exceptions[0]
        if cause is None:
            raise
        parser.error(f"--etcd: {cause}")


def _print(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m examples.rooms",
        description="Run members of a chat service as processes, with users and a checker.",
    )
    parser.add_argument("--seconds", type=float, default=60.0, help="duration (default: 60)")
    parser.add_argument(
        "--members", type=int, default=6, help="maximum members, 4 to 12 (default: 6)"
    )
    parser.add_argument("--rooms", type=int, default=24, help="number of rooms (default: 24)")
    parser.add_argument("--seed", type=int, default=1, help="random seed (default: 1)")
    parser.add_argument(
        "--faults", default="", help=f"faults to inject: {','.join(FAULTS)} (default: none)"
    )
    parser.add_argument(
        "--pace", type=float, default=0.1, help="interval scale; 1 is production (default: 0.1)"
    )
    parser.add_argument(
        "--etcd", default="", metavar="PROGRAM", help="start this etcd binary as the store"
    )
    parser.add_argument("--folder", default="", help="directory for journals and logs")
    return parser


if __name__ == "__main__":
    sys.exit(main())
