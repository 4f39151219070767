"""Runs `springtide ui`: exports the page, or serves it until interrupted."""

import asyncio
import secrets
import sys
from functools import partial
from itertools import tee
from pathlib import Path

import click
from msgspec.structs import replace

from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.page import render_page
from springtide.apps.ui.reports import PageStatus, ReportBuilder, Sections, encode_sections
from springtide.apps.ui.server import LOOPBACK, serve
from springtide.base.escaping import escape_controls
from springtide.cli.flags import Flags, PolicyFlags
from springtide.cli.input import InputFlags, file_loader, read_files, read_input
from springtide.cli.options import STDIN, ClusterOptions
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.stderr import write_error
from springtide.cli.prices import PriceFlags, PriceWarnings
from springtide.cli.prometheus import PrometheusFlags, measure
from springtide.cli.serving import run_server
from springtide.edge.files import write
from springtide.edge.json_log import Log
from springtide.edge.machine import MachineWallClock
from springtide.edge.serving import Listener, open_listener
from springtide.runtime.service import shutdown_event
from springtide.state.present import present_s
from springtide.wire.documents import DecodedInput, InputDecoder, in_listed_order
from springtide.wire.source import InputSource


class UiFlags(Flags, frozen=True):
    input: InputFlags
    policy: PolicyFlags
    price: PriceFlags
    prometheus: PrometheusFlags
    port: int
    export: str | None
    previous: tuple[str, ...]
    verbosity: int


def execute(flags: UiFlags) -> None:
    """Export or serve the page."""
    paths, cluster = flags.input.resolve_report()
    prometheus = flags.prometheus.to_reader(flags.input.cluster)
    builder = ReportBuilder(
        flags.policy.to_policies(),
        group_by_label=flags.input.group_by_label,
        previous=_read(flags.previous),
        prices=flags.price.to_settings(),
        check_prices=PriceWarnings().check,
    )
    read_s = MachineWallClock().unix_s()
    if flags.export is not None:
        decoded = _read(paths, cluster, flags.verbosity)
        cluster = cluster if decoded.is_live else None
        with open_reporter() as reporter:
            builder.measurement = measure(prometheus, reporter, decoded.pods)
        sections = _build(builder, decoded, cluster)
        source = _source(paths, cluster)
        status = PageStatus(source=source, read_s=read_s, present_s=present_s(decoded))
        _export(render_page(sections | encode_sections(status=status)).encode(), flags.export)
        return
    listener = open_listener(f"{LOOPBACK}:{flags.port}")
    with listener.socket:
        decoder, files, cluster = _read_files(paths, cluster)
        if cluster is None:
            with open_reporter() as reporter:
                decoded = _finish(decoder)
                builder.measurement = measure(prometheus, reporter, decoded.pods)
            status = PageStatus(source=_source(paths, None), read_s=read_s)
            feed = ReportFeed(builder, status, partial(asyncio.to_thread, _finish, decoder))
            decoded = builder.with_groups(decoded)
            feed.update(decoded, builder.count(decoded), read_s=read_s, is_new=True)
            run_server(partial(_serve, listener, feed))
        else:
            from springtide.cli.ui import live  # noqa: PLC0415 - the Kubernetes client is slow to load

            live.serve_cluster(
                cluster,
                files,
                builder,
                partial(_serve, listener),
                flags.verbosity,
                prometheus=prometheus,
            )


def _read(
    paths: tuple[str, ...], cluster: ClusterOptions | None = None, verbosity: int = 0
) -> DecodedInput:
    with open_reporter(verbosity) as reporter:
        return read_input(paths, cluster, reporter=reporter, with_preferences=True, events_in=())


def _read_files(
    paths: tuple[str, ...], cluster: ClusterOptions | None
) -> tuple[InputDecoder, list[InputSource], ClusterOptions | None]:
    """Return a decoder that has read the files; and the files and the cluster, if that is to be watched."""
    decoder = InputDecoder(with_preferences=True)
    kept: list[InputSource] = []

    def keep(source: InputSource) -> InputSource:
        # Beside a cluster, a file is decoded after each change, but a long one can be read only once.
        rest, copy = tee(source.rest) if source.rest and cluster else (source.rest, None)
        kept.append(replace(source, rest=copy))
        return replace(source, rest=rest)

    with open_reporter() as reporter:
        load = file_loader(reporter)
        _, cluster = read_files(paths, cluster, decoder, lambda some: [*map(keep, load(some))])
    whole = (
        replace(item, data=b"".join((item.data, *(item.rest or ()))), rest=None) for item in kept
    )
    return decoder, list(whole) if cluster else [], cluster


def _finish(decoder: InputDecoder, *more: InputSource) -> DecodedInput:
    """Return the input with more files. The decoder stays open for others."""
    return in_listed_order(decoder.with_sources(more).finish())


def _export(page: bytes, path: str) -> None:
    if path == STDIN:
        sys.stdout.buffer.write(page)
        return
    write(path, page)
    write_error(f"Wrote {escape_controls(click.format_filename(path))}. Open it in a browser.")


def _build(
    builder: ReportBuilder, decoded: DecodedInput, cluster: ClusterOptions | None
) -> Sections:
    with open_reporter(0) as reporter:
        reporter.progress.begin("Computing the reports")
        return builder.build(decoded, cluster.autoscaler_namespace if cluster else None)


def _source(paths: tuple[str, ...], cluster: ClusterOptions | None) -> str:
    if cluster is not None:
        return cluster.context or "current context"
    names = ("standard input" if path == "-" else Path(path).absolute().name for path in paths)
    return click.format_filename(", ".join(names))


async def _serve(listener: Listener, feed: ReportFeed, log: Log) -> None:
    token, stop = secrets.token_urlsafe(), shutdown_event()
    write_error("Open this URL in a browser. Press Ctrl+C to stop.")
    click.echo(f"http://{LOOPBACK}:{listener.port}/?token={token}")
    await serve(feed, listener, token, stop, log)
