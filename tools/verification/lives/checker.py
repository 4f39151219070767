"""Asks about each state of a recorded life, and finds the answers that break a rule."""

import json
import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from tools.verification.api import Object, name_of
from tools.verification.lives import manifests
from tools.verification.lives.dashboard import ERROR
from tools.verification.lives.generator import HOPELESS_FAULTS, Life
from tools.verification.lives.progress import Progress
from tools.verification.lives.recording import Entry, Recording

DUMP = "cluster.json"
REACTION_S = 20
"""How long any state may last, because a controller is busy."""
_ACTORS = {
    "operator": r"operator",
    "controller-manager": r"controller-manager",
    "scheduler": r"scheduler",
    "kueue": r"Kueue",
    "kubelet": r"kubelet",
    "provisioner": r"provisioner|csi\.example\.com",
}
# For the faults that are not a stopped actor: the patterns that the answer needs, and the actor who
# reports the fault, and may therefore be overdue.
_FAILURES = {
    "rejection": ([_ACTORS["kubelet"]], "kubelet"),
    "provisioning": ([_ACTORS["provisioner"]], "provisioner"),
    "image": ([rf"\b({manifests.CONTAINER}|download|wait-gcs-ready)\b", "ErrImagePull|ImagePullBackOff"], "kubelet"),
    "oom": ([rf"\b{manifests.CONTAINER}\b", "OOMKilled"], ""),
    "quota": ([manifests.QUOTA], "controller-manager"),
    "entrypoint": ([ERROR], ""),
    "application": (["DEPLOY_FAILED", ERROR], ""),
}  # fmt: skip
# No answer depends on these alone, so a change to them gets no dump of its own.
_BOOKKEEPING = {"finalizers", "resourceVersion", "generation"}
_TELLING_EVENTS = {
    "Pulling",
    "Pulled",
    "Unhealthy",
    "FailedCreate",
    "ProvisioningFailed",
    "TriggeredScaleUp",
}
_GOOD_STATES = {"Running", "Succeeded"}
_HOPELESS_STATES = {"Failed", "Deleted", "Never"}


@dataclass(frozen=True)
class Answer:
    arguments: list[str]
    exit_code: int
    output: str
    errors: str

    @property
    def jobs(self) -> list[Object]:
        return json.loads(self.output).get("jobs", []) if self.output else []


def question(life: Life, *, allows_waiting: bool) -> list[str]:
    flags = ["--allow-waiting"] if allows_waiting else []
    return ["why", "-n", life.name, f"{life.kind.lower()}/{manifests.NAME}", "-o", "json", *flags]


def wait_question(life: Life, timeout: str) -> list[str]:
    return [*question(life, allows_waiting=False), "--wait", "--timeout", timeout]


Ask = Callable[[list[str], bytes], Answer]


@dataclass(frozen=True, kw_only=True)
class Moment:
    """A state, `age_s` after the entry with this index."""

    index: int
    age_s: int
    now_s: float
    is_settled: bool
    is_faulty: bool
    is_due: bool
    progress: Progress
    dump: bytes

    @property
    def name(self) -> str:
        return f"{self.index}+{self.age_s}s"


class Look(NamedTuple):
    """What `why --wait` has for a moment."""

    state: str
    answer: str = ""
    outlook: str = ""


@dataclass(frozen=True, kw_only=True)
class Violation:
    rule: str
    moment: str
    detail: str
    dump: bytes = field(repr=False)
    answer: Answer = field(repr=False)
    live_answer: Answer | None = field(default=None, repr=False)

    def save(self, output: Path, life: Life) -> Path:
        folder = output / life.name / f"{self.rule}-{self.moment}"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / DUMP).write_bytes(self.dump)
        (folder / "command").write_text(shlex.join(["springtide", *self.answer.arguments]) + "\n")
        (folder / "answer.json").write_text(self.answer.output)
        if self.live_answer:
            (folder / "live-answer.json").write_text(self.live_answer.output)
        outcome = f"{self.rule}: {self.detail}\n{life}\nexit code {self.answer.exit_code}\n"
        (folder / "outcome.txt").write_text(outcome + self.answer.errors)
        return folder


def moments(recording: Recording) -> Iterator[Moment]:
    """Yield each state since the workload exists, when it is new and when it has lasted."""
    fault_s, due_s = recording.fault_s, recording.due_s
    for index, (entry, objects) in enumerate(recording.states()):
        ages = _ages(entry, objects.get(entry.uid))
        if not ages:
            continue
        progress = Progress(recording.life, objects.values())
        for age_s in ages if progress.workload else ():
            now_s = entry.at_s + age_s
            yield Moment(
                index=index,
                age_s=age_s,
                now_s=now_s,
                is_settled=bool(entry.lasts_s),
                is_faulty=fault_s is not None and entry.at_s >= fault_s,
                is_due=due_s is not None and now_s >= due_s,
                progress=progress,
                dump=recording.dump(objects, now_s),
            )


def _ages(entry: Entry, item: Object | None) -> list[int]:
    """Return when to ask about a change. One that gets no question shows in the next dump."""
    if entry.lasts_s:
        # Events expire, so an answer may be wrong only in the middle of a wait.
        return [entry.lasts_s // 2, entry.lasts_s]
    if item is None or entry.patch is None:
        return [0, REACTION_S]
    if entry.patch.keys() == {"metadata"} and entry.patch["metadata"].keys() <= _BOOKKEEPING:
        return []
    if item["kind"] in {"Node", "ClusterQueue", "LocalQueue"}:
        return []
    # The other events come with a change of their object.
    if item["kind"] == "Event" and item["reason"] not in _TELLING_EVENTS:
        return []
    is_main = item["kind"] in {"Pod", "Workload"} or name_of(item) == manifests.NAME
    return [0, REACTION_S] if is_main else [REACTION_S]


def check(life: Life, moment: Moment, ask: Ask) -> Iterator[Violation]:
    def violation(rule: str, detail: str, answer: Answer) -> Violation:
        text = " ".join(job["answer"] for job in answer.jobs)
        return Violation(
            rule=rule,
            moment=moment.name,
            detail=f"{detail}: {text}",
            dump=moment.dump,
            answer=answer,
        )

    answer = ask(question(life, allows_waiting=True), moment.dump)
    if answer.exit_code not in {0, 1} or not answer.jobs:
        yield violation("no-answer", answer.errors.strip().rpartition("\n")[2], answer)
        return
    problems = _faulty(life, moment, answer) if moment.is_faulty else _healthy(life, moment, answer)
    for rule, detail in problems:
        yield violation(rule, detail, answer)

    progress = moment.progress
    runs = progress.runs_completely or progress.runs_first_phase
    is_working = progress.has_succeeded or (moment.is_settled and runs)
    if is_working and not moment.is_faulty:
        if answer.exit_code == 0:
            answer = ask(question(life, allows_waiting=False), moment.dump)
        if answer.exit_code != 0:
            yield violation("working-fails", "its current phase runs, or it has succeeded", answer)
    # What fails although waiting is allowed also fails without. A state is asked about only once.
    elif answer.exit_code == 0 and moment.age_s and (problem := _not_working(progress)):
        answer = ask(question(life, allows_waiting=False), moment.dump)
        if answer.exit_code == 0:
            yield violation(*problem, answer)


def _healthy(life: Life, moment: Moment, answer: Answer) -> Iterator[tuple[str, str]]:
    if moment.progress.lacks_object and not moment.progress.is_announced:
        yield from _lacking(life, moment, answer)
        return
    if moment.progress.lacks_object and answer.exit_code:
        yield "scale-up-fails", "its nodes are on their way"
    for job in answer.jobs:
        if job.get("overdue"):
            yield "healthy-overdue", f"it blames {job['overdue']['actor']}"
        elif "is stuck" in job["answer"]:
            yield "healthy-stuck", "nothing is wrong"
        if job["verdict"] == "Never":
            yield "healthy-never", "it starts later"


def _lacking(life: Life, moment: Moment, answer: Answer) -> Iterator[tuple[str, str]]:
    """Nothing shows that the object will come, so its absence must be told, but not as final."""
    name = manifests.GPU if life.starts_from_zero else name_of(manifests.late_objects(life)[0])
    for job in answer.jobs:
        if job.get("outlook") in _HOPELESS_STATES or re.search(r"\bnever\b", job["answer"]):
            yield "healthy-never", f"{name} arrives later"
        if moment.is_settled and not (name in job["answer"] and job.get("outlook") == "Blocked"):
            yield "absence-not-named", f"it is blocked for lack of {name}"


def _faulty(life: Life, moment: Moment, answer: Answer) -> Iterator[tuple[str, str]]:
    patterns, reporter = _FAILURES.get(life.fault) or ([_ACTORS[life.fault]], life.fault)
    blamed = [job["overdue"]["actor"] for job in answer.jobs if job.get("overdue")]
    for actor in blamed:
        is_known = any(re.search(pattern, actor) for pattern in _ACTORS.values())
        is_reporter = bool(reporter and re.search(_ACTORS[reporter], actor))
        # A container or a quota may go by any name but that of another actor.
        if not is_reporter and (is_known or life.fault not in {"image", "oom", "quota"}):
            yield "wrong-actor", f"the fault is {life.fault}, and it blames {actor}"
    if not moment.is_due:
        return
    if answer.exit_code == 0:
        yield "stuck-passes", f"the fault is {life.fault}"
    text = " ".join([*blamed, *(job["answer"] for job in answer.jobs)])
    if missing := [pattern for pattern in patterns if not re.search(pattern, text)]:
        yield "actor-not-named", f"the fault is {life.fault}, and it lacks {' and '.join(missing)}"


def _not_working(progress: Progress) -> tuple[str, str] | None:
    if progress.has_succeeded:
        return None
    for pod in progress.unstarted:
        if "nodeName" in pod["spec"]:
            return "unstarted-passes", f"{name_of(pod)} has not started"
    for pod in progress.awaited:
        if "nodeName" in pod["spec"]:
            return "waiting-passes", f"a pod is missing because of {name_of(pod)}"
    if progress.has_all_pods and progress.is_denied:
        return "denied-passes", "its operator does not say that it runs"
    return None


def check_wait(life: Life, moment: Moment, look: Look) -> Iterator[Violation]:
    state, text = look.state, look.answer
    if problem := _wrong_state(life, moment, state):
        output = json.dumps({"state": state, "answer": text})
        # `--wait` takes no dump, so the saved command gives the answer that the state rests on.
        arguments = [*question(life, allows_waiting=False), "-f", DUMP]
        yield Violation(
            rule=problem[0],
            moment=moment.name,
            detail=f"{problem[1]}, and its state is {state}: {text}",
            dump=moment.dump,
            answer=Answer(arguments, int(state not in _GOOD_STATES), output, ""),
        )


def check_agreement(life: Life, moment: Moment, ask: Ask, look: Look) -> Iterator[Violation]:
    answer = ask(question(life, allows_waiting=False), moment.dump)
    for job in answer.jobs:
        # `why` also passes a job whose pods have yet to get the nodes that are free for them, or
        # have all succeeded before its controller says so. Only `--wait` needs the last phase.
        is_close = job["verdict"] == "StartsNow" or moment.progress.has_only_succeeded_pods
        may_pass = look.outlook == "Waiting" and (is_close or moment.progress.runs_first_phase)
        if job.get("outlook") != look.outlook:
            rule, said = "outlook-differs", f"has {job.get('outlook')}"
        elif (answer.exit_code == 0) != (look.outlook in _GOOD_STATES) and not may_pass:
            rule, said = "exit-code-differs", f"exits with {answer.exit_code}"
        else:
            continue
        yield Violation(
            rule=rule,
            moment=moment.name,
            detail=f"--wait has {look.outlook} ({look.answer}), and why {said}: {job['answer']}",
            dump=moment.dump,
            answer=answer,
        )


def _wrong_state(life: Life, moment: Moment, state: str) -> tuple[str, str] | None:
    progress = moment.progress
    if not state:
        return "no-answer", "--wait fails"
    if state in _GOOD_STATES:
        obstacle = progress.obstacle(moment.now_s)
        return ("wait-ends-early", obstacle) if obstacle else None
    is_hopeless = moment.is_faulty and life.fault in HOPELESS_FAULTS
    if state in _HOPELESS_STATES:
        is_right = is_hopeless or progress.has_failed
        return None if is_right else ("wait-gives-up", "it may yet run")
    # A pull that has lasted for a while may be the one that succeeds.
    is_lost = progress.has_failed or (is_hopeless and moment.is_due and not progress.is_pulling)
    if is_lost and moment.age_s >= REACTION_S:
        return "wait-in-vain", f"the fault is {life.fault}"
    is_working = progress.has_succeeded or (moment.is_settled and progress.runs_completely)
    if is_working and not moment.is_faulty:
        return "wait-goes-on", "it runs completely or has succeeded"
    return None


def compare(moment: str, dump: bytes, answer: Answer, live: Answer) -> Violation | None:
    """Return a violation if the answers for a dump and for the live cluster differ."""
    if _gist(answer) == _gist(live):
        return None
    return Violation(
        rule="live-differs",
        moment=moment,
        detail=f"the dump gives {_gist(answer)}, and the cluster {_gist(live)} {live.errors}",
        dump=dump,
        answer=answer,
        live_answer=live,
    )


def _gist(answer: Answer) -> list[object]:
    gist: list[object] = [answer.exit_code]
    for job in answer.jobs:
        cause, overdue = job.get("cause") or {}, job.get("overdue") or {}
        gist += [job["verdict"], cause.get("kind"), overdue.get("actor")]
    return gist
