"""The options that add measured use to `usage` and `ui`."""

from collections.abc import Callable
from typing import Final

import click

from springtide.cli.options import DurationParam

PROMETHEUS_SECTION: Final = {
    "Measured use": "--prometheus --prometheus-window --prometheus-matcher --prometheus-query "
    "--prometheus-token-file --prometheus-headers-file"
}
WINDOW_DAYS: Final = 7
_WINDOW_DAYS_MAX: Final = 366
_HOUR_S: Final = 3600
DAY_S: Final = 24 * _HOUR_S


class _WindowParam(DurationParam):
    """A duration, or a number of days as Prometheus writes it."""

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        text = str(value)
        try:
            is_days = text.endswith("d")
            seconds = float(text[:-1]) * DAY_S if is_days else super().convert(text, param, ctx)
        except ValueError, click.BadParameter:
            seconds = 0
        if not _HOUR_S <= seconds <= _WINDOW_DAYS_MAX * DAY_S:
            bounds = f"from 1h to {_WINDOW_DAYS_MAX}d, such as 12h or 7d"
            self.fail(f"{text!r} is not a duration {bounds}.", param, ctx)
        return seconds


def prometheus_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    address = click.option(
        "--prometheus",
        metavar="ADDRESS",
        help="Add measured use from this Prometheus: a URL, or NAMESPACE/SERVICE:PORT to reach it "
        "through the API server.",
    )
    window = click.option(
        "--prometheus-window",
        type=_WindowParam(),
        help=f"Period to measure, such as 12h or 30d.  [default: {WINDOW_DAYS}d]",
    )
    query = click.option(
        "--prometheus-query",
        metavar="PROMQL",
        help="Use this instead of the known exporters: the utilization of each device from 0 to "
        "1, with the labels namespace, pod and UUID.",
    )
    matcher = click.option(
        "--prometheus-matcher",
        metavar="MATCHERS",
        help="Read only the series with these labels, such as cluster=prod.",
    )
    token = click.option(
        "--prometheus-token-file",
        metavar="FILE",
        help="Send this bearer token.  [default: $SPRINGTIDE_PROMETHEUS_TOKEN]",
    )
    headers = click.option(
        "--prometheus-headers-file",
        metavar="FILE",
        help="Send these headers, one 'Name: value' on each line.  "
        "[default: $SPRINGTIDE_PROMETHEUS_HEADERS]",
    )
    return address(window(matcher(query(token(headers(command))))))
