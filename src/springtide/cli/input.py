"""Reads a command's input from files and, if requested, from a live cluster."""

import os
import sys
from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from springtide.base.verbosity import LogLevel
from springtide.cli.flags import Flags
from springtide.cli.options import ClusterOptions, resolve_inputs
from springtide.cli.output.progress import READING, reading_message
from springtide.edge.files import read_lazily
from springtide.edge.kubeconfig_paths import default_kubeconfigs
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.state.reporting.reporter import Reporter
from springtide.wire.documents import DecodedInput, InputDecoder, admit, in_listed_order
from springtide.wire.source import InputSource

if TYPE_CHECKING:
    from springtide.edge.kube import ClusterSession, NamespaceChooser

FileLoader = Callable[[Sequence[str]], list[InputSource]]


class InputFlags(Flags, frozen=True):
    """What a command reads."""

    cluster: ClusterOptions
    paths: tuple[str, ...] = ()
    filenames: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    group_by_label: str = ""

    def resolve(self) -> tuple[tuple[str, ...], ClusterOptions | None]:
        """Return the paths to read, and the cluster if it is selected or is a fallback."""
        paths, cluster = resolve_inputs((*self.paths, *self.filenames), self.cluster)
        if cluster is None and (self.cluster.has_all_namespaces or any(self.cluster.acts_as)):
            cluster = self.cluster._replace(fallback_for=paths)
        return (*paths, *self.groups), cluster

    def has_files(self) -> bool:
        """Return whether files or standard input are read, apart from `--groups`."""
        return bool(self.paths or self.filenames)

    def as_arguments(self) -> list[str]:
        """Return the arguments that make a suggested command read the same files and cluster."""
        options = [
            *(("-f", path) for path in (*self.paths, *self.filenames)),
            *(("--groups", path) for path in self.groups),
            ("--group-by-label", self.group_by_label),
            ("--kubeconfig", self.cluster.kubeconfig),
            ("--context", self.cluster.context),
        ]
        return [word for flag, value in options if value for word in (flag, value)]

    def resolve_report(self) -> tuple[tuple[str, ...], ClusterOptions | None]:
        """Like `resolve`, but with a kubeconfig at hand, its cluster needs no flag."""
        if self.cluster.has_all_namespaces or not default_kubeconfigs(os.environ):
            return self.resolve()
        cluster = self.cluster._replace(has_all_namespaces=True, is_implied=True)
        return replace(self, cluster=cluster).resolve()


def default_namespace(cluster: ClusterOptions) -> str:
    """Return the namespace of what names none in a live cluster: `-n`, else the context's, or ''."""
    # Imported late: the Kubernetes client is slow to load.
    from springtide.edge.kube import context_namespace  # noqa: PLC0415

    return cluster.namespace or context_namespace(cluster.kubeconfig, cluster.context, os.environ)


def read_input(
    paths: tuple[str, ...],
    cluster: ClusterOptions | None,
    *,
    reporter: Reporter,
    namespace: str = "",
    keeps_raws: bool = False,
    keeps_order: bool = False,
    with_preferences: bool = False,
    with_published_groups: bool = True,
    with_held_pods: bool = True,
    skipped_kinds: Collection[str] = (),
    events_in: Collection[str] | None = None,
    named: Collection[str] = (),
    session: ClusterSession | None = None,
    preload: Sequence[str] = (),
    choose: NamespaceChooser | None = None,
) -> DecodedInput:
    """Read and decode the input. Cluster errors become `CommandError`.

    Nodes and pods are sorted as kubectl lists them, so that file order breaks no ties.
    A manifest that names no namespace is in `namespace`, or else in a live cluster's default one.
    `skipped_kinds` are not listed in a cluster, so they must not matter to the caller's answer.
    With `events_in`, a cluster is asked for events in those namespaces, or if there are none, in all.
    It is asked for the Deployments of each namespace in which one may be `named`.
    The modules in `preload` are imported while a cluster responds. If `choose` returns namespaces,
    the pods and workloads of a cluster's others are not listed.
    """
    clock = MachineClock()
    started_s = clock.monotonic_s()
    new_decoder = partial(
        InputDecoder, keeps_raws=keeps_raws, with_preferences=with_preferences, namespace=namespace
    )
    decoder = new_decoder()
    files, cluster = read_files(paths, cluster, decoder, file_loader(reporter))
    if cluster is None:
        del files
        decoded = decoder.finish(with_held_pods=with_held_pods)
    else:
        # Imported late: the Kubernetes client is slow to load.
        from springtide.cli import cluster_input  # noqa: PLC0415

        # Only the files have shown that the cluster is read. A long one is a dump, and is read once.
        is_open = decoder.needs_namespace and not namespace and not any(f.rest for f in files)
        if is_open and (namespace := default_namespace(cluster)):
            new_decoder = partial(new_decoder, namespace=namespace)
            decoder = new_decoder()
            decoder.reader.read(files)
        with cluster_input.open_session(cluster, reporter, reused=session) as opened:
            decoder, dump = cluster_input.decode_cluster(
                opened,
                decoder,
                files,
                new_decoder,
                skipped_kinds=skipped_kinds,
                optional=cluster_input.named_deployments(
                    named, (namespace or default_namespace(cluster)) if named else ""
                ),
                preload=preload,
                choose=choose,
                reporter=reporter,
            )

            def finish(returned: dict[str, bytes]) -> DecodedInput:
                found = decoder.finish(with_held_pods=with_held_pods, returned=returned)
                return cluster_input.as_live(found, dump)

            decoded = finish({})
            if cluster.has_dry_run:
                decoded = cluster_input.dry_run(
                    cluster, decoded, decode_again=finish, reporter=reporter
                )
            if events_in is not None:
                decoded = cluster_input.add_events(decoded, opened, events_in)
        if with_published_groups:
            decoded = cluster_input.add_published_groups(decoded, cluster)
    reporter.tell(
        LogLevel.DEBUG,
        "input_read",
        objects=sum(decoded.counts.values()),
        problems=len(decoded.problems),
        seconds=round(clock.monotonic_s() - started_s, 3),
    )
    return decoded if keeps_order else in_listed_order(decoded)


def current_time_s(decoded: DecodedInput) -> float:
    """Return the time at which a report's advice would be taken: a live cluster's, or this machine's."""
    return decoded.read_at_s if decoded.is_live else MachineWallClock().unix_s()


def admit_to(
    manifests: DecodedInput,
    target: DecodedInput,
    cluster: ClusterOptions | None,
    *,
    reporter: Reporter,
) -> DecodedInput:
    """Admit manifests that are not part of the `target` input, as if they were applied to it."""
    if cluster is None or not cluster.has_dry_run:
        return admit(manifests, cluster=target)
    # Imported late: the Kubernetes client is slow to load.
    from springtide.cli import cluster_input  # noqa: PLC0415

    return cluster_input.dry_run(cluster, manifests, target=target, reporter=reporter)


def read_files(
    paths: tuple[str, ...], cluster: ClusterOptions | None, decoder: InputDecoder, load: FileLoader
) -> tuple[list[InputSource], ClusterOptions | None]:
    """Pass the files to `decoder`. Return them, and the cluster if it is to be read as well."""
    deciding = cluster.fallback_for if cluster else ()
    sources = load(deciding) if deciding else []
    decoder.reader.read(sources)
    # An empty list may be that of a failed kubectl, which may have meant another cluster.
    is_empty = cluster and cluster.is_implied and deciding and not decoder.has_objects
    if decoder.describes_cluster or is_empty:
        cluster = None
    others = load(paths[len(deciding) :])
    decoder.reader.read(others)
    return [*sources, *others], cluster


def file_loader(reporter: Reporter) -> FileLoader:
    """Return a loader that shows its progress."""

    def load(paths: Sequence[str]) -> list[InputSource]:
        progress = reporter.progress
        progress.begin(READING)
        return read_lazily(paths, sys.stdin.buffer, lambda n: progress.begin(reading_message(n)))

    return load
