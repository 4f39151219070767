"""The policy for jobs with constraints between nodes: super pods, racks and multilevel trees.

A job has one or more acceptable arrangements, the most compact first. The one in which most ranks
return to their nodes wins. An elastic job starts with as many whole blocks as fit.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain, groupby, islice, product
from typing import ClassVar, Final

import msgspec
import numpy as np

from springtide.engine.gang_scheduler.allocate import missing_pods
from springtide.engine.gang_scheduler.policy import ChipRule, Preference
from springtide.engine.gang_scheduler.session import Session
from springtide.model.columns import Int64
from springtide.model.gang_job import Job, RestartScope, Task
from springtide.policies.gang.blocks import BlockTree, Demand, Level, Path

_BACKUP_SOURCE: Final = "backupSourcePodName"
_PIN_ATTEMPTS_MAX: Final = 32


class Arrangement(msgspec.Struct, frozen=True):
    """One way to nest a job's blocks, outermost first. `locate` returns a node's path, or None.

    An arrangement that `is_fallback` splits blocks, and is used only if no other fits. `locate_new`
    returns the path of a node that so far has only labels; parts of the path may be `UNKNOWN`.
    """

    levels: tuple[Level, ...]
    locate: Callable[[int], Path | None]
    needs_network: bool = False
    is_fallback: bool = False
    locate_new: Callable[[Mapping[str, str]], Path | None] = lambda _: None


class TopologyPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """Places blocks of `block_size` ranks. `arrange` lists the arrangements of so many ranks.

    `node_requirement` names what a node needs to be part of the topology. With
    `confines_replacements`, a faulty pod's replacement leaves its rack only at the first restart
    stage, and its super pod at the second.
    """

    name: str
    chips: ChipRule | None
    restart_stages: tuple[tuple[int, int], ...]
    block_size: int
    arrange: Callable[[Session, Job, int], Sequence[Arrangement]]
    node_requirement: str
    has_super_pods: bool = False
    confines_replacements: bool = False
    is_node_level: ClassVar[bool] = False

    def place(self, session: Session, job: Job, preference: Preference) -> str:
        """Allocate whole blocks, or return the constraint that cannot be met."""
        workers, size = workers_of(job), self.block_size
        pending = {task.pod.uid for task in job.pending}
        started: list[Task] = []
        new: list[list[Task]] = []
        for start in range(0, len(workers), size):
            block = workers[start : start + size]
            unbound = [task for task in block if session.row_of(task) is None]
            if all(task.pod.uid in pending for task in unbound):
                new += [block] if len(unbound) == size else []
                started += block if len(unbound) < size else []

        def attempt(blocks: int) -> dict[str, int] | str:
            tasks = list(chain(started, *new[:blocks]))
            return _Search(self, session, job, tasks, preference).run()

        if not new and pending.isdisjoint(task.pod.uid for task in started):
            return f"needs all {size} pods of a block, but some cannot be scheduled yet"
        rows = attempt(len(new))
        if isinstance(rows, str) and new and len(job.tasks) - size >= job.minimum:
            new.sort(key=lambda block: -sum(session.can_return(job, task) for task in block))
            max_blocks = bisect_left(
                range(1, len(new)), 1, key=lambda n: isinstance(attempt(n), str)
            )
            if (fewer := attempt(max_blocks)) and not isinstance(fewer, str):
                tasks = [task for task in job.pending if task.pod.uid in fewer or not task.count]
                rows = rows if missing_pods(job, tasks) else fewer
        return rows if isinstance(rows, str) else self._allocate(session, job, workers, rows)

    def _allocate(
        self, session: Session, job: Job, workers: Sequence[Task], rows: Mapping[str, int]
    ) -> str:
        blocks = self._number_blocks(session, workers, rows) if self.has_super_pods else {}
        for task in job.pending:
            uid = task.pod.uid
            if uid in rows and not session.allocate(
                job, task, rows[uid], block=blocks.get(uid, -1)
            ):
                node, reason = (
                    session.ledger.names[rows[uid]],
                    session.rejection(job, task, rows[uid]),
                )
                return f"{task.pod.name} does not fit {node} with the rest of its job: {reason}"
        return ""

    def _number_blocks(
        self, session: Session, workers: Sequence[Task], rows: Mapping[str, int]
    ) -> dict[str, int]:
        """Return each pod's logical super pod. One ends early where a soft job is split."""

        def super_pod(uid: str) -> int | None:
            node = session.npu[rows[uid]] if uid in rows else None
            return None if node is None else node.super_pod

        numbers, number = {}, -1
        for _, uids in groupby((task.pod.uid for task in workers), super_pod):
            for index, uid in enumerate(uids):
                number += index % self.block_size == 0
                numbers[uid] = number
        return numbers


def workers_of(job: Job) -> list[Task]:
    """Return the tasks with accelerators by rank. A hot-switch backup stands in for its source."""
    workers = {task.pod.name: task for task in job.tasks if task.count}
    for name, task in list(workers.items()):
        if (source := task.pod.annotations.get(_BACKUP_SOURCE)) in workers and source != name:
            workers[source] = workers.pop(name)
    return list(workers.values())


class _Search:
    """Finds nodes for whole blocks of pods. A pod is identified by its index in `tasks`."""

    def __init__(
        self,
        policy: TopologyPolicy,
        session: Session,
        job: Job,
        tasks: Sequence[Task],
        preference: Preference,
    ) -> None:
        self._policy = policy
        self._session = session
        self._job = job
        self._tasks = tasks
        self._preference = preference
        rows = enumerate(map(session.row_of, tasks))
        self._running = {index: row for index, row in rows if row is not None}
        self._pending = {i: task for i, task in enumerate(tasks) if i not in self._running}
        self._previous = {
            index: preference.rows[task.rank]
            for index, task in self._pending.items()
            if task.rank in preference.rows
        }
        self._contention = session.contention.costs(job)
        self._contention[list(self._previous.values())] -= 1

    def run(self) -> dict[str, int] | str:
        """Return the rows by pod uid, or the unmet constraint: '' if a pod fits no node at all."""
        classes = {i: self._session.evaluate(self._job, task) for i, task in self._pending.items()}
        slots = {fit: fit.slots(len(classes)) for fit in dict.fromkeys(classes.values())}
        if not slots or not all(counts.any() for counts in slots.values()):
            return ""
        arrangements = self._policy.arrange(self._session, self._job, len(self._tasks))
        rows = self._best(arrangements, np.minimum.reduce(list(slots.values())), self._running)
        if isinstance(rows, str) and len(slots) > 1:
            by_task = {index: slots[fit] for index, fit in classes.items()}
            for remaining, pinned in self._pin_minority(by_task, arrangements[-1]):
                if not isinstance(result := self._best(arrangements, remaining, pinned), str):
                    rows = result
                    break
        if isinstance(rows, str):
            return rows
        return {task.pod.uid: row for task, row in zip(self._tasks, rows, strict=True)}

    def _pin_minority(
        self, slots: Mapping[int, Int64], arrangement: Arrangement
    ) -> Iterator[tuple[Int64, dict[int, int]]]:
        """Yield fixed nodes for the pods that fit other nodes than most do, with the slots left.

        This serves a master with its own node selector. Each proposal starts from another domain.
        """
        kinds = Counter(counts.tobytes() for counts in reversed(list(slots.values())))
        common = np.frombuffer(kinds.most_common(1)[0][0], np.int64)
        options = {
            index: [
                (path, row) for row in self._ranked(counts) if (path := arrangement.locate(row))
            ]
            for index, counts in slots.items()
            if (counts != common).any()
        }
        scarcest = min(options.values(), key=len) if options else []
        for start in islice(dict(scarcest), _PIN_ATTEMPTS_MAX):
            remaining, pinned, used = common.copy(), dict(self._running), set[int]()
            for index, candidates in options.items():
                unused = [(path < start, path, row) for path, row in candidates if row not in used]
                if not unused:
                    return
                pinned[index] = row = min(unused)[-1]
                used.add(row)
                remaining[row] = 0
            yield remaining, pinned

    def _best(
        self, arrangements: Sequence[Arrangement], slots: Int64, fixed: Mapping[int, int]
    ) -> list[int] | str:
        ranked = self._ranked(slots)
        if ranked and not any(map(arrangements[-1].locate, ranked)):
            return f"no node that fits has {self._policy.node_requirement}"
        if self._policy.has_super_pods and len(self._tasks) == 1:
            ranked = self._fullest([row for row in ranked if arrangements[-1].locate(row)])
        possible = sum(slots.item(row) > 0 for row in self._previous.values())
        best: list[int] | str = ""
        max_returned = -1
        # The node of a fault is used only if the job needs it, or other ranks can then return.
        healthy = [row for row in ranked if row not in self._preference.avoid]
        options = product([ranked] if healthy == ranked else [healthy, ranked], arrangements)
        for offered, arrangement in sorted(options, key=lambda option: option[1].is_fallback):
            if max_returned == possible or (max_returned >= 0 and arrangement.is_fallback):
                break
            rows = self._solve(arrangement, offered, fixed)
            if isinstance(rows, str):
                best = rows if max_returned < 0 else best
            elif (
                returned := sum(rows[i] == row for i, row in self._previous.items())
            ) > max_returned:
                best, max_returned = rows, returned
        return best

    def _ranked(self, slots: Int64) -> list[int]:
        """Return each row once per slot: healthy, with the image, and with a high score first."""
        session, avoid = self._session, self._preference.avoid
        rows = session.by_name[slots[session.by_name] > 0]
        scores = session.scores(self._job, self._tasks[max(self._pending)])
        rows = rows[np.lexsort((self._contention[rows], -scores[rows]))]
        ranked: list[int] = rows.repeat(slots[rows]).tolist()
        degraded, warm = session.subhealthy, self._warm()
        if avoid or degraded or warm:
            ranked.sort(key=lambda row: (row in avoid, row in degraded, row not in warm))
        return ranked

    def _warm(self) -> frozenset[int]:
        has_image = self._session.has_image(self._tasks[max(self._pending)])
        return frozenset(np.flatnonzero(has_image).tolist()) - self._preference.avoid

    def _fullest(self, rows: Sequence[int]) -> list[int]:
        """Restrict a job of one pod to the fullest nodes, which keeps whole nodes for gangs."""
        session, avoid, warm = self._session, self._preference.avoid, self._warm()
        keys = {
            row: (
                row in avoid,
                row not in warm,
                session.free_chips(row).bit_count(),
                row in session.subhealthy,
                self._contention.item(row),
            )
            for row in rows
        }
        best = min(keys.values(), default=None)
        return [row for row in rows if keys[row] == best or row == self._previous.get(0)]

    def _solve(
        self, arrangement: Arrangement, ranked: Sequence[int], fixed: Mapping[int, int]
    ) -> list[int] | str:
        session, locate = self._session, arrangement.locate
        anchors = dict(self._anchors(arrangement))
        for index, row in fixed.items():
            if (path := locate(row)) is None:
                pod, node = self._tasks[index].pod.name, session.ledger.names[row]
                return f"{pod} runs on {node}, which lacks {self._policy.node_requirement}"
            anchors[index] = path
        rows: dict[Path, list[int]] = defaultdict(list)
        for row in ranked:
            if arrangement.needs_network and (npu := session.npu[row]) and npu.network_unhealthy:
                continue
            if path := locate(row):
                rows[path].append(row)
        demand = Demand(
            count=len(self._tasks),
            running=fixed,
            anchors=anchors,
            previous=self._previous,
            origins=self._origins(arrangement, self._preference),
            degraded=session.subhealthy,
            warm=self._warm(),
            contention=self._contention.tolist() if self._contention.any() else (),
        )
        unit = "node" if self._policy.chips else "pod slot"
        return BlockTree(arrangement.levels, rows, demand, unit=unit).solve()

    def _origins(self, arrangement: Arrangement, preference: Preference) -> dict[int, Path]:
        rows, names = self._session.ledger.rows, preference.previous
        return {
            index: path
            for index, task in self._pending.items()
            if (name := names.get(task.rank)) in rows and (path := arrangement.locate(rows[name]))
        }

    def _anchors(self, arrangement: Arrangement) -> Iterator[tuple[int, Path]]:
        """Yield the pending tasks that must stay in the domain of the pod that they replace."""
        if arrangement.is_fallback and self._running:
            # Another super pod would renumber the logical super pods of the running pods.
            origins = self._origins(arrangement, self._session.preference(self._job))
            for index in self._pending:
                _, row = min((abs(other - index), row) for other, row in self._running.items())
                yield index, (origins.get(index) or arrangement.locate(row) or ())[:1]
        record = self._session.history.faults.get(self._job.key)
        escalates = self._running and self._job.recovery.scope is RestartScope.ESCALATING
        if self._policy.confines_replacements and escalates and record and record.faulty:
            depth = sum(record.pending_cycles < cycles for cycles, _ in self._policy.restart_stages)
            origins = self._origins(arrangement, self._session.preference(self._job))
            yield from ((index, path[:depth]) for index, path in origins.items() if depth)
        rows = {task.pod.name: self._session.row_of(task) for task in self._job.running}
        for index, task in self._pending.items():
            if (source := rows.get(task.pod.annotations.get(_BACKUP_SOURCE, ""))) is not None:
                path = arrangement.locate(source) or ()
                yield index, path[:1] if self._policy.has_super_pods else path
