"""Runs `springtide why --wait`: watches the cluster, and evaluates the jobs when that is due."""

import gc
from contextlib import ExitStack, closing
from datetime import timedelta
from math import inf
from typing import Final

import click
from msgspec.structs import replace

from springtide.apps.why.request import WhyRequest
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.apps.why.wait.follower import Follower
from springtide.apps.why.wait.job import CONFIRM_S
from springtide.apps.why.wait.pacing import OWN_RATIO, Pacer, can_matter
from springtide.apps.why.wait.report import JobState
from springtide.apps.why.wait.targets import Target, selected, stored
from springtide.base.formatting import format_age, join_truncated, pluralize
from springtide.cli import cluster_input
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.input import default_namespace
from springtide.cli.output.progress import Stopwatch, open_reporter
from springtide.cli.output.verbosity import verbose_logger
from springtide.cli.output.warning import print_problems
from springtide.cli.why.run import WhyFlags, print_answer
from springtide.cli.why.wait_input import OWN_KINDS, Files, LiveInput, read_files
from springtide.cli.why.wait_output import ChangeLog
from springtide.edge import kube
from springtide.edge.kube.mirror import ClusterMirror, ObjectChange
from springtide.edge.machine import MachineClock
from springtide.state.reporting.reporter import Reporter
from springtide.state.timeline.readiness import is_ready

TICK_S: Final = 0.25
"""Changes within this time are evaluated together."""
QUIET_OUTAGE_S: Final = 3.0
"""A shorter interruption of a watch is not mentioned."""
_WATCH_PAUSE_S: Final = 0.1


def execute(flags: WhyFlags, timeout_s: float, patience_s: float) -> bool:
    """Print each change until the wait ends. Return whether all jobs run or have succeeded."""
    clock, cluster = MachineClock(), flags.input.cluster
    started_s = clock.monotonic_s()
    options = replace(
        cluster_input.connection_options(cluster),
        log=verbose_logger(flags.display.verbosity),
        watch_pause_s=_WATCH_PAUSE_S,
    )
    with ExitStack() as stack:
        session = stack.enter_context(closing(kube.ClusterSession(options)))
        mirror = stack.enter_context(closing(ClusterMirror(session)))
        with open_reporter(flags.display.verbosity) as reporter:
            live, files, targets = _open(flags, mirror, reporter)
        log = ChangeLog(flags.display.output, has_one_job=len(targets) == 1)
        stack.callback(log.erase)
        if files.skipped:
            names = join_truncated([label.replace("/", " ", 1) for label in files.skipped])
            log.note(f"Not waited for, as hooks, CronJobs or DaemonSets: {names}.")
        request = WhyRequest(
            policies=flags.policy.to_policies(),
            tells_all_nodes=flags.all_nodes,
            is_brief=flags.display.output == "table" and not flags.all_nodes,
        )
        follower = Follower(
            targets,
            request,
            clock,
            manifests=files.manifests,
            stored=live.stored,
            patience_s=patience_s,
            sees_cluster=live.sees_cluster,
        )
        wait = _Wait(flags, mirror, live, follower, log, started_s=started_s, timeout_s=timeout_s)
        # The watches advance meanwhile, so the wait must already hear of deletions.
        live.add_events({target.namespace for target in targets})
        return wait.until_over()


def _open(
    flags: WhyFlags, mirror: ClusterMirror, reporter: Reporter
) -> tuple[LiveInput, Files, list[Target]]:
    source, selection = flags.input, flags.selection
    current = default_namespace(source.cluster)
    is_selected = bool(selection.pods or selection.selector)
    files = read_files((*source.filenames, *source.groups), current, reporter)
    if not (is_selected or files.targets):
        raise CommandError(
            "There is no job to wait for. Name one, such as job/train, select its pods with -l, or "
            "pass its manifest with -f.",
            USAGE,
        )
    if not is_selected:
        selection = PodSelection(pods=tuple(target.typed for target in files.targets))
    if selection.pods:
        selection = replace(selection, namespace=current)

    reporter.progress.begin("Reading the cluster")
    live = LiveInput(mirror, source, files.settings, selection)
    live.open(current)
    own = live.own(selection.namespaces)
    named = selected(own, WhyRequest(names=selection)) if is_selected else files.targets
    live.require_kinds(named)
    targets = stored(own, named)
    return live, files, targets


class _Wait:
    def __init__(
        self,
        flags: WhyFlags,
        mirror: ClusterMirror,
        live: LiveInput,
        follower: Follower,
        log: ChangeLog,
        *,
        started_s: float,
        timeout_s: float,
    ) -> None:
        self._flags, self._mirror, self._live, self._log = flags, mirror, live, log
        self._started_s, self._timeout_s = started_s, timeout_s
        self._clock = MachineClock()
        self._follower = follower
        self._stored = {(t.group, t.kind, t.namespace, t.name): t for t in follower.jobs if t.uid}
        self._namespaces = {target.namespace for target in follower.jobs}
        self._objects = self._follower.objects()
        self._deleted: list[tuple[Target, ObjectChange]] = []
        self._own_pacer, self._cluster_pacer = Pacer(OWN_RATIO), Pacer()
        self._has_waited = self._is_polling = self._is_outage_told = False
        self._outage_s = inf
        mirror.on_change = self._on_change

    def until_over(self) -> bool:
        follower = self._follower
        if not gc.isenabled():
            # What exists now stays, and the collection after each evaluation need not visit it.
            gc.freeze()
        while True:
            is_last = self._waited_s >= self._timeout_s
            self._evaluate_if_due(is_last=is_last)
            self._write_changes()
            if not follower.waiting:
                return True
            if follower.hopeless or is_last:
                self._explain()
                return False
            if not (self._has_waited or self._live.sees_cluster):
                self._log.note(
                    "You may not list the nodes or other namespaces, so the wait cannot tell if a "
                    "job fits no node."
                )
            self._has_waited = True
            self._log.show(self._live_line())
            self._mirror.pause(TICK_S)
            self._check_watches()

    @property
    def _waited_s(self) -> float:
        return self._clock.monotonic_s() - self._started_s

    def _on_change(self, change: ObjectChange) -> None:
        kind = change.resource.kind
        key = change.resource.group, kind, change.namespace, change.name
        if change.after is None and key in self._stored:
            self._deleted.append((self._stored[key], change))
        if (kind, change.namespace, change.name) in self._objects:
            self._own_pacer.is_urgent |= kind != "Node"
            self._own_pacer.has_changed = True
        elif kind in OWN_KINDS and change.namespace in self._namespaces:
            self._own_pacer.has_changed = True
        pacer = self._cluster_pacer
        pacer.has_changed = pacer.has_changed or can_matter(kind, change.before, change.after)

    def _evaluate_if_due(self, *, is_last: bool) -> None:
        follower, own, whole = self._follower, self._own_pacer, self._cluster_pacer
        while self._deleted:
            target, change = self._deleted.pop(0)
            follower.see_deleted(target, self._live.last_version(change))
        # 1. Time alone makes a step overdue, and confirms that a job runs or never starts.
        now_s, started_s = self._mirror.now_s(), self._clock.monotonic_s()
        own.has_changed |= now_s >= follower.own_due_s
        whole.has_changed |= now_s >= follower.cluster_due_s
        own.is_urgent |= now_s >= follower.final_s(by_cluster=False)
        whole.is_urgent |= now_s >= follower.final_s(by_cluster=True)
        is_whole_due = follower.needs_cluster and whole.is_due(started_s)
        if not (is_last or is_whole_due or own.is_due(started_s)):
            return
        # 2. The jobs' own objects are few, and show whether they run.
        nodes = [name for kind, _, name in self._objects if kind == "Node"]
        cpu_s = self._clock.processor_s()
        follower.see_own(self._live.own(self._namespaces, nodes))
        self._objects = follower.objects()
        own.record(self._clock.monotonic_s(), self._clock.processor_s() - cpu_s)
        started_s = self._clock.monotonic_s()
        # 3. Only the whole cluster shows why a pod has no node. The last answer evaluates it anyway.
        whole.is_urgent |= follower.has_moved
        is_ending = is_last or bool(follower.hopeless)
        if follower.needs_cluster and whole.is_due(started_s) and not is_ending:
            cpu_s = self._clock.processor_s()
            follower.see_cluster(self._live.whole())
            whole.record(self._clock.monotonic_s(), self._clock.processor_s() - cpu_s)
        if not gc.isenabled():
            gc.collect()

    def _check_watches(self) -> None:
        """Say when the cluster is seen late or not at all, and give no job up on old objects."""
        polled, error = self._mirror.polled, self._mirror.interruption
        if polled and not self._is_polling:
            self._is_polling = True
            self._log.note(*self._mirror.polling_notes())
        for job in self._follower.jobs.values():
            job.confirm_s = CONFIRM_S + max(polled.values(), default=0)
            if error is not None:
                job.trusted_s = self._mirror.now_s()
        now_s = self._clock.monotonic_s()
        if error is not None:
            self._outage_s = min(self._outage_s, now_s)
            # An expired watch is routine, however long its new list takes.
            is_news = not (self._is_outage_told or isinstance(error, kube.GoneError))
            if is_news and now_s - self._outage_s >= QUIET_OUTAGE_S:
                self._is_outage_told = True
                self._log.note(f"{error} The wait goes on.")
        elif self._outage_s < inf:
            if self._is_outage_told:
                self._log.note("The cluster can be read again.")
            self._outage_s, self._is_outage_told = inf, False
            self._own_pacer.has_changed = self._cluster_pacer.has_changed = True

    def _write_changes(self) -> None:
        for job in self._follower.jobs.values():
            if (change := job.next_line(self._mirror.now_s())) is None:
                continue
            answer = change.answer
            if change.state is JobState.RUNNING and self._has_waited:
                answer = f"{answer.removesuffix('.')}, after {format_age(self._waited_s)}."
            self._log.write(replace(change, answer=answer))

    def _live_line(self) -> str:
        pods = [pod for job in self._follower.jobs.values() for pod in job.standing.pods]
        bound = [pod for pod in pods if pod.node_name]
        limit = f" of {timedelta(seconds=int(self._timeout_s))}" if self._timeout_s < inf else ""
        state = f"{len(bound)} of {pluralize(len(pods), 'pod')} scheduled"
        state += f", {sum(map(is_ready, bound))} ready"
        if self._is_outage_told:
            state = "the cluster cannot be read"
        return f"Waiting {timedelta(seconds=int(self._waited_s))}{limit}: {state}"

    def _explain(self) -> None:
        """Print the last change of the jobs that end the wait, and their full answer."""
        stopwatch, flags = Stopwatch(), self._flags
        decoded = self._live.whole()
        stopwatch.end_reading()
        changes, report = self._follower.end(decoded)
        endings = {
            JobState.FAILED: "It has failed.",
            JobState.NEVER: "It will not start.",
            JobState.TIMED_OUT: f"It does not run after {format_age(self._waited_s)}.",
        }
        explained = set[str]()
        if report and self._log.is_text:
            explained.update(job.job for job in report.jobs)
            explained.update(f"Pod/{key}" for item in report.pods for key in item.pods)
        for change in changes:
            answer = change.answer
            if change.job in explained:
                answer = endings[change.state]
            elif change.state is JobState.TIMED_OUT and self._log.is_text:
                answer += " The timeout is over."
            self._log.write(replace(change, answer=answer))
        if report and self._log.is_text:
            click.echo()
            print_answer(report, flags, stopwatch, now_s=decoded.read_at_s)
        elif report:
            print_problems(report.problems, flags.display)
