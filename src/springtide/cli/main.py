"""The `springtide` command group, and the mapping from errors to exit codes.

Also installed as `kubectl-springtide`, which kubectl runs as `kubectl springtide`.
"""

import errno
import io
import os
import sys
from collections.abc import Sequence
from typing import Final, NoReturn, TextIO

import click

from springtide import __version__
from springtide.base.errors import SpringtideError
from springtide.base.interrupts import is_interrupt
from springtide.cli.exit_codes import BROKEN_PIPE, INTERNAL_ERROR, INTERRUPTED, USAGE, CommandError
from springtide.cli.lazy_commands import LazyCommands
from springtide.cli.options import SuggestingGroup
from springtide.cli.output.stderr import write_error

_PLUGIN: Final = "kubectl-springtide"
_DISK_FULL_ERRNOS: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
_COMPLETE: Final = "_SPRINGTIDE_COMPLETE"
_SERVERS: Final = frozenset({"autoscaler", "extender", "gang", "replicas", "ui"})
"""A crash of these may not be reproducible, so its traceback is always printed."""
_TRACEBACK: Final = "SPRINGTIDE_TRACEBACK"
_COMMAND_MODULES: Final = {
    "autoscaler": "springtide.cli.autoscaler.command",
    "bench": "springtide.cli.bench.command",
    "cleanup": "springtide.cli.cleanup.command",
    "completion": "springtide.cli.completion.command",
    "consolidate": "springtide.cli.consolidate.command",
    "demo": "springtide.cli.demo",
    "doctor": "springtide.cli.doctor.command",
    "extender": "springtide.cli.extender.command",
    "gang": "springtide.cli.gang.command",
    "groups": "springtide.cli.groups.command",
    "headroom": "springtide.cli.headroom.command",
    "plan": "springtide.cli.plan.command",
    "profile": "springtide.cli.profile.command",
    "replay": "springtide.cli.replay.command",
    "replicas": "springtide.cli.replicas.command",
    "snapshot": "springtide.cli.snapshot.command",
    "ui": "springtide.cli.ui.command",
    "usage": "springtide.cli.usage.command",
    "why": "springtide.cli.why.command",
}


@click.group(
    cls=SuggestingGroup,
    commands=LazyCommands(_COMMAND_MODULES),
    command_sections={
        "Reports": "why usage ui plan headroom consolidate",
        "Components": "autoscaler extender gang replicas",
        "Setup and troubleshooting": "demo doctor groups profile snapshot cleanup",
        "Policy evaluation": "replay bench",
        "Shell": "completion version",
    },
    context_settings={"max_content_width": 100},
    epilog="Exit codes: 0 success, 1 negative or incomplete result, 2 invalid usage or input, 3 "
    "cluster or server unreachable, 4 access denied, 70 internal error, 130 interrupted.",
)
@click.version_option(__version__, message="springtide %(version)s")
@click.pass_context
def springtide(ctx: click.Context) -> None:
    """Springtide lets a GPU or NPU cluster on Kubernetes follow its load. It adds the right nodes for
    pods that share cards (autoscaler, extender), returns evicted training jobs to their nodes (gang),
    and scales services down without losing their sessions (replicas).

    Start with the demo and the reports. The reports read your current cluster, as kubectl does, and
    change nothing.

    \b
      springtide demo     # see all three work, without a cluster
      springtide why      # which jobs wait, and why?
      springtide usage    # which GPUs are wasted?
    """
    # BLAS is unused, and its thread pool is slow to start. `replicas` runs the user's programs,
    # which must not inherit the setting.
    if ctx.invoked_subcommand != "replicas":
        os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")


@springtide.command("version")
def version() -> None:
    """Print the version."""
    from importlib.resources import files  # noqa: PLC0415 - slow to load

    # Only a build writes this file.
    record = files("springtide") / "COMMIT"
    commit = f" (commit {record.read_text('utf-8')})" if record.is_file() else ""
    click.echo(f"springtide {__version__}{commit}")


def main() -> NoReturn:
    """Run the command line of this process and exit with its code."""
    sys.exit(_dispatch(sys.argv[0], sys.argv[1:]))


def complete() -> NoReturn:
    """Handle a completion request from kubectl and exit."""
    from springtide.cli.completion.run import candidates  # noqa: PLC0415 - only completion needs it

    click.echo(candidates(springtide, sys.argv[1:]), nl=False)
    sys.exit(0)


def _dispatch(path: str, arguments: Sequence[str]) -> int:
    instruction = os.environ.get(_COMPLETE)
    if instruction is not None:
        from springtide.cli.completion.run import print_completions  # noqa: PLC0415 - seldom needed

        return print_completions(springtide, instruction)
    if sys.stdin is None:
        # It was closed, as by `<&-`.
        sys.stdin = open(os.devnull, encoding="utf-8")  # noqa: PTH123, SIM115 - lasts until the exit
    try:
        return run(arguments, prog_name=program_name(path))
    except Exception as error:  # noqa: BLE001 - Python's own exit code, 1, would mean "does not fit"
        if is_interrupt(error):
            return INTERRUPTED
        _report_internal_error(error, is_server=not _SERVERS.isdisjoint(arguments[:1]))
        return INTERNAL_ERROR


def _report_internal_error(error: Exception, *, is_server: bool) -> None:
    import traceback  # noqa: PLC0415 - not needed at start-up

    if is_server or os.environ.get(_TRACEBACK):
        write_error("".join(traceback.format_exception(error)).rstrip())
    frame = traceback.extract_tb(error.__traceback__)[-1]
    location = f"{frame.filename.rpartition('/springtide/')[2]}:{frame.lineno}"
    write_error(
        f"Internal error: {error!r:.200} at {location}. This is a bug in Springtide {__version__}. "
        f"Run the command with {_TRACEBACK}=1 and report the output.",
    )


def program_name(path: str) -> str | None:
    """Return the invoked name, or None to let click detect `python -m`."""
    name = path.replace("\\", "/").rpartition("/")[2].removesuffix(".exe")
    if name == _PLUGIN:
        return "kubectl springtide"
    return None if name == "__main__.py" else name


def run(arguments: Sequence[str], *, prog_name: str | None = None) -> int:
    """Run a command line and return its exit code, printing errors to standard error."""
    try:
        result = springtide.main(list(arguments), prog_name, standalone_mode=False)
        if sys.stdout is not None:
            sys.stdout.flush()
    except click.Abort:
        return INTERRUPTED
    except click.ClickException as error:
        message = io.StringIO()
        error.show(message)
        write_error(message.getvalue().removesuffix("\n"))
        return USAGE
    except SpringtideError as error:
        if is_interrupt(error):
            raise
        write_error(f"Error: {error}")
        return error.code if isinstance(error, CommandError) else USAGE
    except BrokenPipeError, SystemExit:
        # click raises SystemExit on a broken pipe.
        return _on_broken_pipe()
    except OSError as error:
        if error.errno not in _DISK_FULL_ERRNOS:
            raise
        return _on_disk_full(error)
    return result if isinstance(result, int) else 0


def _on_broken_pipe() -> int:
    _discard_output(sys.stdout)
    _discard_output(sys.stderr)
    return BROKEN_PIPE


def _on_disk_full(error: OSError) -> int:
    _discard_output(sys.stdout)
    write_error(
        f"Error: standard output cannot be written: {error.strerror}. Free some disk space."
    )
    return USAGE


def _discard_output(stream: TextIO) -> None:
    """Redirect a stream to /dev/null, so that flushing it at exit cannot fail."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
