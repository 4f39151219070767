"""`why` calls a job deadlocked only if no order of events starts it.

The judge tries every order in which pods get nodes and complete jobs end, by counting GPUs.
"""

import random
from functools import cache
from typing import NamedTuple

import pytest

from tests.support.builders.half_started import child, job_pods, member, nodes, training_job
from tests.support.harness.reports import Reports

POOL = {"eks.amazonaws.com/nodegroup": "g"}
NODE_GPUS = 8


class Job(NamedTuple):
    """Each pod has `gpus`, and the number of its node or None. A `Service` never ends."""

    kind: str
    gpus: int
    places: tuple


def draw(seed):
    """Return the number of nodes, and jobs none of whose waiting pods fits now."""
    rng = random.Random(seed)
    size = rng.randint(2, 4)
    free, jobs = [NODE_GPUS] * size, []
    for _ in range(rng.randint(2, 5)):
        kind = rng.choice(["PyTorchJob"] * 5 + ["Job", "Service"])
        gpus, places = rng.choice([4, 8, 8]), []
        for _ in range(rng.randint(1, 2) if kind == "PyTorchJob" else 1):
            if fitting := [index for index in range(size) if free[index] >= gpus]:
                places.append(rng.choice(fitting))
                free[places[-1]] -= gpus
        if places:
            jobs.append(Job(kind, gpus, tuple(places)))
    for index, job in enumerate(jobs):
        if job.kind == "PyTorchJob" and max(free) < job.gpus and rng.random() < 0.85:
            jobs[index] = job._replace(places=(*job.places, *[None] * rng.randint(1, 2)))
    return size, tuple(jobs)


def can_start(size, jobs, wanted):
    """Return whether any order of events gives all pods of the job at this index a node."""

    @cache
    def search(state):
        if None not in state[wanted].places:
            return True
        free = [NODE_GPUS] * size
        for job in state:
            for place in job.places:
                if place is not None:
                    free[place] -= job.gpus
        for index, job in enumerate(state):
            if None in job.places:
                rest = job.places[:-1]
                options = [(node, *rest) for node in range(size) if free[node] >= job.gpus]
            else:
                options = [()] if job.places and job.kind != "Service" else []
            for places in options:
                if search((*state[:index], job._replace(places=places), *state[index + 1 :])):
                    return True
        return False

    return search(jobs)


def objects_of(size, jobs):
    objects = nodes(size)
    for node in objects:
        node["metadata"]["labels"] = node["metadata"].get("labels", {}) | POOL
    group = {"name": "g", "nodeSelector": {"matchLabels": POOL}, "maxSize": size}
    objects.append(
        {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}
    )
    for index, job in enumerate(jobs):
        name, places = f"j{index}", ["" if place is None else f"n{place}" for place in job.places]
        if job.kind == "PyTorchJob":
            roles = {"Master": places[:1], "Worker": places[1:]}
            objects += training_job(name=name, fields={"gpus": job.gpus}, **roles)
        elif job.kind == "Job":
            objects += job_pods(name, places, gpus=job.gpus)
        else:
            objects.append(member(name, child("ReplicaSet", name), places[0], {}, gpus=job.gpus))
    return objects


def without(jobs, is_gone):
    return tuple(job._replace(places=()) if is_gone(i, job) else job for i, job in enumerate(jobs))


def check(reports, seed):
    """Return the kinds of the causes."""
    size, jobs = draw(seed)
    objects = objects_of(size, jobs)
    waiting = reports.json("why", objects)[1]["waiting"]
    verdicts = waiting["jobs"] if waiting else []
    for verdict in verdicts:
        index, kind = int(verdict["job"].rpartition("/j")[2]), verdict["cause"]["kind"]
        starts = can_start(size, jobs, index)
        if starts:
            assert verdict["verdict"] == "WaitsForNodes", (seed, verdict["answer"])
        # With services, a job may also be waiting for one of them to shrink.
        elif not can_start(size, without(jobs, lambda _, job: job.kind == "Service"), index):
            assert verdict["verdict"] == "Never", (seed, verdict["answer"])
        first = verdict["advice"][0]["text"]
        if kind == "Deadlock" and "default/j" in first:
            rest = without(
                jobs, lambda i, job, text=first: f"/j{i}" in text or job.kind == "Service"
            )
            assert can_start(size, rest, index), (seed, first)
    return {verdict["cause"]["kind"] for verdict in verdicts}


@pytest.mark.parametrize(
    "seeds", [range(25), pytest.param(range(25, 1000), marks=pytest.mark.exhaustive)]
)
def test_a_job_is_hopeless_only_if_no_order_of_events_starts_it(tmp_path, capsys, seeds):
    reports = Reports(tmp_path, capsys)

    kinds = set().union(*(check(reports, seed) for seed in seeds))

    assert kinds >= {"Deadlock", "HalfStarted", "NodesInUse"}
