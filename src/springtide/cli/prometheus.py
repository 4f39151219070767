"""Reads the measured use that a command's options ask for."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.flags import Flags
from springtide.cli.options import ClusterOptions
from springtide.cli.prometheus_options import DAY_S, WINDOW_DAYS
from springtide.model.pod import Pod
from springtide.state.reporting.reporter import Reporter

if TYPE_CHECKING:
    from springtide.apps.usage.samples.history import Measurement
    from springtide.apps.usage.samples.reader import PrometheusReader
    from springtide.apps.usage.samples.source import PrometheusSource


class PrometheusFlags(Flags, frozen=True):
    """The values of `prometheus_options`."""

    prometheus: str | None = None
    prometheus_window: float | None = None
    prometheus_query: str | None = None
    prometheus_matcher: str | None = None
    prometheus_token_file: str | None = None
    prometheus_headers_file: str | None = None

    def to_reader(self, cluster: ClusterOptions) -> PrometheusReader | None:
        """Return None without `--prometheus`. Raises `CommandError`."""
        if self.prometheus is None:
            for name in self.__struct_fields__:
                if getattr(self, name) is not None:
                    raise CommandError(f"--{name.replace('_', '-')} requires --prometheus.", USAGE)
            return None
        # Imported late: the clients are slow to load.
        from springtide.apps.usage.samples.reader import PrometheusReader  # noqa: PLC0415
        from springtide.cli.cluster_input import connection_options  # noqa: PLC0415

        return PrometheusReader(self._source(self.prometheus), connection_options(cluster))

    def _source(self, address: str) -> PrometheusSource:
        from springtide.apps.usage.samples import credentials, source  # noqa: PLC0415 - as above

        result = source.PrometheusSource(
            address=address,
            window_s=self.prometheus_window or WINDOW_DAYS * DAY_S,
            query=self.prometheus_query or "",
            matcher=source.label_matchers(self.prometheus_matcher or ""),
            credentials=credentials.Credentials(
                token_file=self.prometheus_token_file or "",
                headers_file=self.prometheus_headers_file or "",
            ),
        )
        if not result.is_valid:
            raise CommandError(
                "--prometheus: pass a URL such as http://localhost:9090, or NAMESPACE/SERVICE:PORT "
                "such as monitoring/prometheus-operated:9090.",
                USAGE,
            )
        if self.prometheus_matcher is not None and not result.matcher:
            raise CommandError(
                "--prometheus-matcher: pass matchers such as cluster=prod or 'cluster=~\"prod-.*\"'.",
                USAGE,
            )
        if result.matcher and result.query:
            message = (
                "--prometheus-matcher does not apply to --prometheus-query. Put it in the query."
            )
            raise CommandError(message, USAGE)
        try:
            result.headers()
        except credentials.CredentialsError as error:
            raise CommandError(str(error), USAGE) from error
        return result


def measure(
    reader: PrometheusReader | None, reporter: Reporter, pods: Iterable[Pod], label: str = ""
) -> Measurement | None:
    if reader is None:
        return None
    reporter.progress.begin("Querying Prometheus")
    return reader.read_blocking(pods, label, reporter.progress)
