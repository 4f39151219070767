"""Orders jobs by team: the team furthest above its share loses pods first, and starts jobs last.

A team is a ClusterQueue of Kueue or, for other jobs, their queue. Only pods that hold capacity
count. Kueue's own usage would not do, because a job that is evicted here stays admitted there.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from copy import copy
from math import inf
from typing import Final, NamedTuple, Self

from springtide.engine.gang_scheduler.queues import ROUNDING, QueueShares, share_resource
from springtide.engine.gang_scheduler.services import runs_service
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.victims import Victim, admission_of
from springtide.model.gang_job import Job, Task
from springtide.model.team import Share, Team

_WITHIN_QUOTA: Final = False, 0, 0.0


class Line(NamedTuple):
    """The key of a list of one team's victims, which are taken from that list in order."""

    team: Team
    is_admitted: bool
    is_fatal: bool


class TeamUsage:
    def __init__(self, session: Session, shares: QueueShares) -> None:
        self._session = session
        self._shares = shares
        self._queue_teams: dict[tuple[str, str], Team] = {}
        self._used: dict[tuple[str, ...], float] = defaultdict(float)
        for job in session.jobs.values():
            self.charge(job, (task for task in job.tasks if session.row_of(task) is not None))

    def copy(self) -> Self:
        other = copy(self)
        other._used = copy(self._used)  # noqa: SLF001
        return other

    def charge(self, job: Job, tasks: Iterable[Task], sign: int = 1) -> None:
        """Add tasks to the usage of their team, or subtract them with a `sign` of -1."""
        resource = share_resource(job)
        for task in tasks:
            if admitted := self._session.input.kueue.admitted.get(task.pod.uid):
                team, amount = admitted.team, admitted.amount
            else:
                team, amount = self._queue_team(job), task.amounts.get(resource, 0)
            for share in team:
                self._used[share.name] += sign * amount

    def excess(self, team: Team, more: float = 0) -> list[tuple[bool, int, float]]:
        """Return a sort key that is greater for the team that should lose pods first.

        As in Kueue's fair sharing, it is what the team borrows per weight, outermost cohort first.
        """
        levels = []
        for share in team:
            borrowed = self._used[share.name] + more - share.quota
            if borrowed > ROUNDING:
                levels.append(
                    (True, -share.priority, borrowed / share.weight if share.weight else inf)
                )
            else:
                levels.append(_WITHIN_QUOTA)
        # Teams that borrow nothing are equal, however deep they are nested.
        while levels and levels[-1] == _WITHIN_QUOTA:
            levels.pop()
        return levels

    def line(self, victim: Victim, *, by_queue: bool) -> Line | None:
        """Return a running victim's line. A job outside Kueue has a line only with `by_queue`."""
        if not victim.cost.is_running:
            return None
        admitted = admission_of(self._session, victim.tasks or victim.job.tasks)
        team = admitted.team if admitted else self._queue_team(victim.job)
        if not team or not (admitted or by_queue):
            return None
        return Line(team, is_admitted=admitted is not None, is_fatal=victim.cost.is_fatal)

    def _queue_team(self, job: Job) -> Team:
        key = job.queue, share_resource(job)
        if key not in self._queue_teams:
            resource, path = key[1], self._shares.tree.paths.get(job.queue, [])
            self._queue_teams[key] = tuple(
                Share(
                    name=(queue.name, resource),
                    quota=self._shares.by_name[queue.name].quota[resource],
                    weight=queue.weight,
                    priority=queue.priority,
                )
                for queue in reversed(path[:-1])
            )
        return self._queue_teams[key]


class Turns:
    """Sorts victims into one line for each team, and lets the lines take turns."""

    def __init__(self, usage: TeamUsage, victims: Iterable[Victim], *, by_queue: bool) -> None:
        self._usage = usage
        self._line_of: dict[Victim, Line] = {}
        self._positions: dict[Victim, int] = {}
        self._lines: dict[Line, list[Victim]] = defaultdict(list)
        for position, victim in enumerate(victims):
            if line := usage.line(victim, by_queue=by_queue):
                self._line_of[victim], self._positions[victim] = line, position
                self._lines[line].append(victim)

    def reorder(
        self,
        victims: Iterable[Victim],
        preferred: Sequence[Victim],
        select: Callable[[Iterable[Victim], Iterable[Victim]], Iterator[Victim]],
    ) -> Iterator[Victim]:
        """Yield the victims so that their teams take turns. Kueue's jobs swap only with each other.

        `select` made `victims` from the `preferred` ones and all others, and does so for each line.
        """
        usage = self._usage.copy()
        rests = {
            line: select([item for item in preferred if self._line_of.get(item) == line], members)
            for line, members in self._lines.items()
        }
        heads = {line: head for line, rest in rests.items() if (head := next(rest, None))}

        def urgency(line: Line) -> tuple[bool, object, int]:
            return not line.is_fatal, usage.excess(line.team), -self._positions[heads[line]]

        for victim in victims:
            if (place := self._line_of.get(victim)) is None:
                yield victim
                continue
            line = max(
                (item for item in heads if item.is_admitted == place.is_admitted), key=urgency
            )
            chosen = heads.pop(line)
            yield chosen
            usage.charge(chosen.job, chosen.tasks, -1)
            if head := next(rests[line], None):
                heads[line] = head


def losses(usage: TeamUsage, victims: Iterable[Victim], *, by_queue: bool) -> Counter[Team]:
    """Return how many devices each team loses with these victims."""
    lost = Counter[Team]()
    for victim in victims:
        if line := usage.line(victim, by_queue=by_queue):
            lost[line.team] += sum(max(task.count, 1) for task in victim.tasks)
    return lost


def team_usage(session: Session, shares: QueueShares, waiting: Iterable[Job]) -> TeamUsage | None:
    """Return the teams' usage, or None if the `waiting` jobs have no teams to choose between."""
    has_queues = len({job.queue for job in session.jobs.values()}) > 1
    if session.input.kueue.admitted or (has_queues and any(map(runs_service, waiting))):
        return TeamUsage(session, shares)
    return None


class _Admitted(NamedTuple):
    """A waiting job with its Workload's priority, its place in a list, and what its pods cost."""

    priority: int
    position: int
    amount: float


def neediest_first(session: Session, shares: QueueShares, jobs: Sequence[Job]) -> Sequence[Job]:
    """Reorder Kueue's jobs of one queue and pod priority: by team usage, then Workload priority."""
    groups: dict[tuple[str, int], dict[Team, list[_Admitted]]] = defaultdict(dict)
    for position, job in enumerate(jobs if session.input.kueue.admitted else ()):
        if (admitted := admission_of(session, job.pending)) and admitted.team:
            pods = filter(
                None, (session.input.kueue.admitted.get(task.pod.uid) for task in job.pending)
            )
            amount = sum(pod.amount for pod in pods if pod.team == admitted.team)
            members = groups[job.queue, job.priority].setdefault(admitted.team, [])
            members.append(_Admitted(admitted.priority, position, amount))
    if sum(len(members) for teams in groups.values() for members in teams.values()) <= 1:
        return jobs
    ordered, usage = list(jobs), TeamUsage(session, shares)
    for teams in groups.values():
        places = sorted(item.position for members in teams.values() for item in members)
        for place, job in zip(places, _by_turns(usage, teams, jobs), strict=True):
            ordered[place] = job
    return ordered


def _by_turns(
    usage: TeamUsage, teams: Mapping[Team, Sequence[_Admitted]], jobs: Sequence[Job]
) -> Iterator[Job]:
    lines = {
        team: deque(sorted(members, key=lambda item: -item.priority))
        for team, members in teams.items()
    }

    def need(team: Team) -> tuple[object, int, int]:
        head = lines[team][0]
        return usage.excess(team, head.amount), -head.priority, head.position

    while lines:
        team = min(lines, key=need)
        job = jobs[lines[team].popleft().position]
        yield job
        usage.charge(job, job.pending)
        if not lines[team]:
            del lines[team]
