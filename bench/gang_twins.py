"""How much more CPU time a cycle of `gang run` takes if GPUs come from DRA.

The server runs on an API server in memory. Its 500 nodes have eight GPUs each. Gangs of eight pods
fill 320 of them, and replicas with one GPU each fill the others. The forms are those of `twins`.

A cycle includes reading the objects that have changed. Each figure divides the costliest cycle of a
step by that of the same step with a device plugin, and the quickest of three runs counts:

- *start*: the first cycle of a new process.
- *one pod*: a replica is replaced.
- *peak*: 256 more replicas arrive, and evict four gangs.
- *victims leave*: those replicas are placed.
- *return*: they leave, and the gangs start again.
- *new node*: a node joins with its devices, and a pod starts there.
"""

import asyncio
import gc
import json
import time
from collections.abc import Callable, Iterator
from itertools import count
from typing import Any

from bench.dra_forms import GPU, Form
from bench.figure import Figure
from bench.size import sized
from springtide.apps.gang_scheduler.controller import GangController
from springtide.model.gang_config import GangConfig
from springtide.runtime import virtual_time
from tests.support.harness.dra_gangs import DRA_FORMS, twin_of
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import CLUSTER_SCOPED, RESOURCES, LiveGangs

GANGS, SERVING_NODES, PEAK_GANGS = sized((40, 180, 4), tiny=(2, 4, 1))
GANG_PODS = GPUS = 8
REPEAT = sized(3, tiny=1)
INFERENCE = {"priority": 1000}
STEP_S = 8


def measure() -> Iterator[Figure]:
    runs: dict[Form, list[dict[str, float]]] = {form: [] for form in Form}
    for _ in range(REPEAT):
        for form in Form:
            runs[form].append(play(form))
    for step in runs[Form.PLUGIN][0]:
        best_s = {form: min(run[step] for run in runs[form]) for form in Form}
        for form in DRA_FORMS:
            note = f"{1000 * best_s[form]:.0f} ms against {1000 * best_s[Form.PLUGIN]:.0f} ms"
            yield Figure(f"{step}, {form}", best_s[form] / best_s[Form.PLUGIN], "times", note)


def play(form: Form) -> dict[str, float]:
    """Return the CPU seconds of the costliest cycle of each step."""
    scenario, cycle = _Scenario(form), GangController._tick  # noqa: SLF001

    async def timed(controller: GangController) -> float:
        # The writes begin only in `act`, and the time of the fake API server is not the scheduler's.
        act, started_s = controller.act, time.process_time()

        async def stop_and_act() -> None:
            scenario.note(time.process_time() - started_s)
            await act()

        vars(controller)["act"] = stop_and_act
        try:
            return await cycle(controller)
        finally:
            del vars(controller)["act"]

    GangController._tick = timed  # noqa: SLF001
    # The server freezes its heap, so that no cycle pays for a collection of the whole cluster.
    gc.disable()
    try:
        virtual_time.run(scenario.run())
    finally:
        gc.enable()
        GangController._tick = cycle  # noqa: SLF001
    return scenario.costs_s


class _Scenario:
    """Plays the users and Kubernetes' controllers."""

    def __init__(self, form: Form) -> None:
        self.costs_s: dict[str, float] = {}
        self._form, self._step = form, "start"
        self._uids = count()
        self._live = LiveGangs(GangCluster())
        self._live.store.is_graceful = True

    def note(self, cpu_s: float) -> None:
        self.costs_s[self._step] = max(self.costs_s.get(self._step, 0), cpu_s)

    async def run(self) -> None:
        self._create(_fill)
        peak = [f"peak{index}" for index in range(PEAK_GANGS * GANG_PODS * GPUS)]
        async with self._live.running(config=GangConfig(pod_group_s=0)):
            self._delete({"chat-0"})
            self._create(lambda cluster: cluster.add_replica("chat", "new", 1, spec=INFERENCE))
            await self._wait("one pod")
            assert all(self._live.placement().values())

            self._create(
                lambda c: [c.add_replica("chat", name, 1, spec=INFERENCE) for name in peak]
            )
            await self._wait("peak")
            pods = self._live.store.list_objects(RESOURCES["Pod"])
            victims = {p["metadata"]["name"] for p in pods if "deletionTimestamp" in p["metadata"]}
            assert len(victims) == PEAK_GANGS * GANG_PODS
            homes = self._live.placement()

            self._delete(victims)
            for job in {name.partition("-")[0] for name in victims}:
                self._create(lambda cluster, job=job: cluster.add_job(job, GANG_PODS))
            await self._wait("victims leave")
            assert all(self._live.placement()[f"chat-{name}"] for name in peak)

            self._delete({f"chat-{name}" for name in peak})
            await self._wait("return")
            assert self._live.placement().items() <= homes.items()

            self._create(lambda cluster: (cluster.add_node("new"), cluster.add_job("late")))
            await self._wait("new node")
            assert self._live.placement()["late-0"] == "new"

    async def _wait(self, step: str) -> None:
        self._step = step
        await asyncio.sleep(STEP_S)

    def _create(self, build: Callable[[GangCluster], object]) -> None:
        cluster, store = GangCluster(resource=GPU), self._live.store
        build(cluster)
        cluster.others.clear()
        for pod in cluster.pods.values():
            pod["metadata"]["uid"] = f"u{next(self._uids)}"
        for obj in twin_of(json.loads(cluster.dump())["items"], self._form):
            resource, name = RESOURCES[obj["kind"]], obj["metadata"]["name"]
            namespace = "" if obj["kind"] in CLUSTER_SCOPED else "default"
            if (namespace, name) not in store.objects[resource]:
                store.create(resource, namespace, obj)

    def _delete(self, names: set[str]) -> None:
        store = self._live.store
        for name in names:
            self._live.remove(name)
        claims: list[Any] = store.list_objects(RESOURCES["ResourceClaim"])
        for metadata in (claim["metadata"] for claim in claims):
            if metadata["ownerReferences"][0]["name"] in names:
                store.delete(RESOURCES["ResourceClaim"], "default", metadata["name"], {})


def _fill(cluster: GangCluster) -> None:
    for index in range(GANGS * GANG_PODS + SERVING_NODES):
        cluster.add_node(f"n{index:03}")
    for index in range(GANGS):
        cluster.add_job(f"train{index}", GANG_PODS)
    nodes = iter(cluster.nodes)
    for pod, node in zip(list(cluster.pods.values()), nodes, strict=False):
        pod["spec"]["nodeName"] = node
    for index, node in enumerate(node for node in nodes for _ in range(GPUS)):
        cluster.add_replica("chat", index, 1, spec=INFERENCE | {"nodeName": node})
    for pod in cluster.pods.values():
        pod["status"]["phase"] = "Running"
