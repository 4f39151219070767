"""Start-up code shared by the server commands."""

import asyncio
import sys
from collections.abc import Callable, Coroutine

from springtide.base.verbosity import LogLevel
from springtide.cli.exit_codes import UNREACHABLE, USAGE, CommandError
from springtide.cli.output.verbosity import StderrLogger
from springtide.edge import files
from springtide.edge.cluster.errors import ClusterError, KubeconfigError
from springtide.edge.json_log import JsonLogger, Log
from springtide.edge.machine import MachineWallClock
from springtide.edge.serving import CertificateFiles, ServerCertificates
from springtide.runtime.service import OPEN_FILES, server_process
from springtide.wire.origin import Origin


class ServerLogger(StderrLogger):
    """Adds the events of `-v` to a server's JSON log."""

    def __call__(self, level: LogLevel, event: str, **fields: str | float) -> None:
        if self.hears(level):
            JsonLogger(MachineWallClock())(event, is_fault=False, level="debug", **fields)


def read_config_document(config: str) -> tuple[Origin, object]:
    """Read a file with exactly one document; return its origin and value."""
    return files.read_one_document(config, sys.stdin.buffer)


def run_server[T](
    main: Callable[[Log], Coroutine[object, object, T]],
    *,
    open_files: int = OPEN_FILES,
    loop_factory: Callable[[], asyncio.AbstractEventLoop] | None = None,
) -> T:
    """Set up the process, run `main` with its log, and map cluster errors to exit codes."""
    with server_process(open_files=open_files) as log:
        try:
            with asyncio.Runner(loop_factory=loop_factory) as runner:
                return runner.run(main(log))
        except ClusterError as error:
            code = USAGE if isinstance(error, KubeconfigError) else UNREACHABLE
            raise CommandError(str(error), code) from error


def load_certificates(
    cert_file: str, key_file: str, client_ca_file: str = ""
) -> ServerCertificates:
    """Load a server's certificate and, for mTLS, the CA bundle of its clients."""
    return ServerCertificates(
        CertificateFiles(certificate=cert_file, key=key_file, client_authorities=client_ca_file)
    )
