"""Plays a tide as its users would: they submit work, open streams and ask the reports."""

import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from threading import Thread

import msgspec

from tests.e2e.support.commands import Object
from tests.e2e.support.helm_cluster import doctor
from tests.e2e.support.npu_cluster import EXAMPLE
from tests.e2e.support.replicas.inference_workload import SLOTS
from tests.e2e.support.tide import example
from tests.e2e.support.tide.bed import Bed
from tests.e2e.support.tide.checker import check
from tests.e2e.support.tide.history import (
    INFERENCE,
    SHARING,
    TRAINING,
    History,
    Kind,
    Phase,
    Record,
)
from tests.e2e.support.tide.scenario import FAILOVER_S, NODE_GPUS, Moment
from tests.support.fakes.inference_server import Stream
from tests.support.harness.polling import eventually
from tools.verification.api import Client

STEP_TIMEOUT_S = 120
REMOVAL_S = 5
"""From the end of the scale-down delay until an unneeded node is gone."""


def play(bed: Bed, listener: Callable[[Record], None] | None = None) -> dict[str, list[str]]:
    """Return the violations of each promise, and leave the records in the bed's `history.jsonl`."""
    history = History(time.monotonic, listener)
    tide = _Tide(bed, history)
    with closing(Client(bed.plane.url, bed.plane.trust, "admin-token")) as client:
        for kind in ("Node", "Pod"):
            Thread(target=client.watch, args=(kind, history), daemon=True).start()
        try:
            tide.start()
            tide.peak()
            tide.ebb()
            tide.end()
        finally:
            tide.finish_streams(*tide.streams)
            records = list(history.records)
            (bed.folder / "history.jsonl").write_bytes(msgspec.json.Encoder().encode_lines(records))
    return check(records) | {
        "The peak evicts or buys just what it needs": tide.wrong_actions,
        "why predicts each phase": tide.wrong_answers,
        "doctor finds nothing": tide.findings,
        "No server logs a bug or lacks a permission": list(bed.logged_faults()),
    }


class _Tide:
    def __init__(self, bed: Bed, history: History) -> None:
        self.streams: dict[str, list[Stream]] = {}
        self.wrong_actions: list[str] = []
        self.wrong_answers: list[str] = []
        self.findings: list[str] = []
        self._bed = bed
        self._scenario = bed.scenario
        self._history = history
        self._peak_index = 0

    def start(self) -> None:
        bed, ranks = self._bed, self._scenario.ranks
        self._history.add(Kind.PHASE, Phase.START, text="Inference and training are submitted.")
        bed.kubectl("apply", f"-f={EXAMPLE}/preempt.yaml", f"-f={EXAMPLE}/embed.yaml")
        bed.deploy_inference()
        self._wait_for(1, Kind.POD_READY, SHARING)

        job = bed.write(TRAINING, example.training(self._scenario))
        self._ask(TRAINING, f"--filename={job}", _purchase(ranks))
        bed.kubectl("apply", "-f", job)
        self._wait_for(ranks, Kind.POD_READY, TRAINING)
        if self._scenario.is_rolled_back:
            bed.upgrade()

    def peak(self) -> None:
        llm, scenario = self._bed.llm, self._scenario
        replicas = scenario.peak_replicas
        self._predict_peak()

        # 1. The queue of the first replica asks for the others.
        requests = SLOTS * (replicas - 1) + 2
        self._peak_index = len(self._history.records)
        self._history.add(Kind.PHASE, Phase.PEAK, text=f"The peak: {requests} requests arrive.")
        ((first, address),) = llm.endpoints().items()
        self.streams[first] = [Stream(address) for _ in range(requests)]
        self._wait_for(replicas, Kind.POD_ADDED, INFERENCE)
        self._reach(Moment.SCALED_OUT)

        # 2. They get room, and each takes a stream that will outlast the peak.
        _wait(lambda: self._since_peak(Kind.POD_EVICTED) + self._since_peak(Kind.NODE_ADDED), bool)
        self._reach(Moment.MAKING_ROOM)
        self._wait_for(replicas, Kind.POD_BOUND, INFERENCE)
        end_s = time.monotonic() + scenario.scale_down_delay_s + REMOVAL_S
        for pod, address in _wait(llm.endpoints, lambda pods: len(pods) == replicas).items():
            if pod != first:
                self.streams[pod] = [Stream(address)]
        self._wait_for(scenario.ranks, Kind.POD_WAITS, TRAINING)
        self._reach(Moment.PEAK)
        if scenario.killed == "autoscaler" and scenario.moment is not Moment.DRAINING:
            # Its successor starts the delay again.
            end_s = time.monotonic() + FAILOVER_S + scenario.scale_down_delay_s + REMOVAL_S

        # 3. A long peak lasts until the autoscaler would have removed an empty node.
        self._try_scale_down()
        self._ask_doctor()
        self._predict_ebb()
        if scenario.outlasts_scale_down:
            time.sleep(max(0, end_s - time.monotonic()))

    def ebb(self) -> None:
        self._history.add(Kind.PHASE, Phase.EBB, text="The ebb: only a few long streams are left.")
        first, *others = sorted(self.streams)
        self.finish_streams(first)
        for pod in reversed(others):
            _wait(self._bed.llm.endpoints, lambda pods, pod=pod: pod not in pods)
            if pod == others[-1]:
                self._reach(Moment.DRAINING)
            time.sleep(self._scenario.linger_s)
            self.finish_streams(pod)
        self._wait_for(1, Kind.POD_ADDED, INFERENCE)
        self._wait_for(2, Kind.POD_READY, SHARING)
        self._wait_for(self._scenario.ranks, Kind.POD_READY, TRAINING)
        # Nodes that stay are for the checker to report.
        with suppress(AssertionError):
            self._wait_for(1 + self._scenario.ranks, Kind.NODE_ADDED, example.POOL)

    def end(self) -> None:
        scenario = self._scenario
        self._ask_doctor()
        evicted, bought = self._since_peak(Kind.POD_EVICTED), self._since_peak(Kind.NODE_ADDED)
        streams = self._since_peak(Kind.STREAM_COMPLETE)
        text = f"Complete streams: {streams}. Evicted pods: {evicted}. Nodes bought: {bought}."
        self._history.add(Kind.PHASE, Phase.END, text=text)
        needed = (0, scenario.peak_nodes) if scenario.can_buy else (scenario.ranks, 0)
        if (evicted, bought) != needed:
            self.wrong_actions.append(f"evictions and purchases: {evicted, bought}, not {needed}")

    def finish_streams(self, *pods: str) -> None:
        for pod in pods:
            streams = self.streams.pop(pod)
            # A queued stream ends only after those that run.
            with ThreadPoolExecutor(len(streams)) as pool:
                for kind in pool.map(_finish, streams):
                    self._history.add(kind, pod)

    def _reach(self, moment: Moment) -> None:
        if moment is not self._scenario.moment:
            return
        if server := self._scenario.killed:
            self._bed.kill(server)
            self._history.add(Kind.SERVER_KILLED, server)
            self._bed.start(server)
            self._history.add(Kind.SERVER_READY, server)
        if self._scenario.is_upgraded:
            self._bed.upgrade()
        if self._scenario.is_rolled_back:
            self._bed.roll_back()
        self._bed.kubectl("scale", f"deployment/{SHARING}", "--replicas=2")

    def _try_scale_down(self) -> None:
        """The guard fails open, so only a refusal shows that it runs. Administrators are exempt."""
        self._bed.kubectl("create", "rolebinding", "edit", "--clusterrole=edit", "--user=reader")
        command = ("scale", f"statefulset/{INFERENCE}", "--replicas=1", "--dry-run=server")
        _wait(
            lambda: self._bed.try_kubectl(*command, user="reader").stderr,
            lambda error: "denied the request" in error,
        )

    def _predict_peak(self) -> None:
        bed, scenario = self._bed, self._scenario
        applied = bed.kubectl("apply", "view-last-applied", f"statefulset/{INFERENCE}", "-o=json")
        workload = json.loads(applied)
        workload["spec"]["replicas"] = scenario.peak_replicas
        expected = _purchase(scenario.peak_nodes) if scenario.can_buy else _eviction(scenario.ranks)
        subject = f"{INFERENCE} with {scenario.peak_replicas} replicas"
        self._ask(subject, f"--filename={bed.write('peak', workload)}", expected)

    def _predict_ebb(self) -> None:
        verdict = "Scheduled" if self._scenario.can_buy else "WaitsForNodes"
        job = self._ask(TRAINING, f"job/{TRAINING}", {"verdict": verdict, "scaleUp": []})
        if not self._scenario.can_buy and INFERENCE not in job["answer"]:
            self.wrong_answers.append(f"{TRAINING} is not told that {INFERENCE} took its place")

    def _ask(self, subject: str, argument: str, expected: Object) -> Object:
        job = self._bed.why(argument)
        self._history.add(Kind.ANSWER, f"why {subject}", text=job["answer"])
        for field, value in expected.items():
            if job[field] != value:
                self.wrong_answers.append(f"{subject}: {field} is {job[field]}, not {value}")
        return job

    def _ask_doctor(self) -> None:
        self.findings += [finding["message"] for finding in doctor(self._bed.plane)]

    def _since_peak(self, kind: Kind) -> int:
        return sum(record.kind is kind for record in self._history.records[self._peak_index :])

    def _wait_for(self, count: int, kind: Kind, group: str) -> None:
        _wait(lambda: self._history.present(kind, group), lambda names: len(names) == count)


_wait = partial(eventually, timeout_s=STEP_TIMEOUT_S)


def _finish(stream: Stream) -> Kind:
    with suppress(OSError):
        if stream.finish():
            return Kind.STREAM_COMPLETE
    return Kind.STREAM_CUT


def _purchase(nodes: int) -> Object:
    scale_up = {"group": example.POOL, "nodes": nodes}
    return {"verdict": "StartsAfterScaleUp", "scaleUp": [scale_up], "victims": []}


def _eviction(ranks: int) -> Object:
    victim = {"job": f"Job/default/{TRAINING}", "pods": ranks, "devices": ranks * NODE_GPUS}
    return {
        "verdict": "StartsAfterPreemption",
        "scaleUp": [],
        "victims": [victim | {"mayEnd": False}],
    }
