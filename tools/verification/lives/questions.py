"""Asks `why` in this process, since starting an interpreter takes ten times as long."""

import io
import tempfile
import traceback
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

import msgspec
from msgspec.structs import replace

from springtide.apps.why.request import WhyRequest
from springtide.apps.why.wait.job import FollowedJob
from springtide.apps.why.wait.look import Standing, look_at_cluster, look_at_own
from springtide.apps.why.wait.targets import Target
from springtide.cli.main import run
from springtide.cli.why.wait_input import OWN_KINDS
from springtide.edge.machine import MachineClock
from springtide.model.outlook import PATIENCE_S
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tools.verification.api import name_of
from tools.verification.lives import checker
from tools.verification.lives.checker import DUMP, Answer, Look, Moment, Violation
from tools.verification.lives.generator import Life
from tools.verification.lives.manifests import NAME
from tools.verification.lives.recording import LISTED, as_list

INTERNAL_ERROR = 70


def ask_dump(arguments: list[str], dump: bytes) -> Answer:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / DUMP
        path.write_bytes(dump)
        return Answer([*arguments, "-f", DUMP], *_run([*arguments, "-f", str(path)]))


def ask_cluster(arguments: list[str], kubeconfig: str) -> Answer:
    return Answer(arguments, *_run([*arguments, "--kubeconfig", kubeconfig]))


class Examiner:
    """Puts all questions about the moments of a life, in their order: a wait's patience spans them."""

    def __init__(self, life: Life) -> None:
        self._life = life
        self._job = FollowedJob(Target(kind=life.kind, namespace=life.name, name=NAME), PATIENCE_S)

    def violations(self, moment: Moment) -> Iterator[Violation]:
        answers: dict[tuple[str, ...], Answer] = {}

        def ask(arguments: list[str], dump: bytes) -> Answer:
            if tuple(arguments) not in answers:
                answers[tuple(arguments)] = ask_dump(arguments, dump)
            return answers[tuple(arguments)]

        look = self.look(moment)
        yield from checker.check(self._life, moment, ask)
        yield from checker.check_wait(self._life, moment, look)
        yield from checker.check_agreement(self._life, moment, ask, look)

    def look(self, moment: Moment) -> Look:
        """Stand in for `why --wait`, which itself follows only a live cluster."""
        try:
            standing = _standing(self._life, moment)
        except Exception:  # noqa: BLE001 - a crash is a violation, not the end of the run
            return Look("", traceback.format_exc())
        # The state has not changed since the start of its age.
        self._job.take(standing, moment.now_s - moment.age_s)
        self._job.take(standing, moment.now_s)
        return Look(self._job.state, standing.answer, standing.outlook)


def _standing(life: Life, moment: Moment) -> Standing:
    """Take the steps of `Follower`."""
    target = Target(kind=life.kind, namespace=life.name, name=NAME)
    request = WhyRequest(is_brief=True, advises=False)
    own = _decoded(_own_objects(moment), moment)
    standing = look_at_own(own, [target], request).standings[target]
    if not standing.needs_cluster:
        return standing
    whole, request = _decoded(moment.dump, moment), replace(request, now_s=moment.now_s)
    return look_at_cluster(whole, [target], request, MachineClock()).standings[target]


def _own_objects(moment: Moment) -> bytes:
    nodes = {pod["spec"].get("nodeName") for pod in moment.progress.pods}
    items = msgspec.json.decode(moment.dump.removesuffix(LISTED))["items"]
    own = [item for item in items if item["kind"] in OWN_KINDS]
    return as_list(own + [i for i in items if i["kind"] == "Node" and name_of(i) in nodes])


def _decoded(dump: bytes, moment: Moment) -> DecodedInput:
    return replace(decode([InputSource(DUMP, dump)]), is_live=True, read_at_s=moment.now_s)


def _run(arguments: list[str]) -> tuple[int, str, str]:
    output, errors = io.BytesIO(), io.BytesIO()
    stdout = io.TextIOWrapper(output, "utf-8", write_through=True)
    stderr = io.TextIOWrapper(errors, "utf-8", write_through=True)
    with redirect_stdout(stdout), redirect_stderr(stderr):
        try:
            exit_code = run(arguments)
        except Exception:  # noqa: BLE001 - a crash is a violation, not the end of the run
            return INTERNAL_ERROR, "", traceback.format_exc()
    return exit_code, output.getvalue().decode(), errors.getvalue().decode()
