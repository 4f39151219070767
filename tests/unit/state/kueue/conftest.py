import json

import pytest

from springtide.state.cluster_state import build_cluster_state
from springtide.state.queues.kueue import kueue_decisions
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders.kueue import flavor


@pytest.fixture
def read():
    """Return a function that decodes objects and lists of them, with the flavors `a` and `b`."""

    def call(*objects, flavors=(flavor("a"), flavor("b"))):  # noqa: B008 - never modified
        items = [x for entry in objects for x in (entry if isinstance(entry, list) else [entry])]
        return decode([InputSource("input", json.dumps([*flavors, *items]).encode())])

    return call


@pytest.fixture
def decide(read):
    """Return a function that gives the first decision on each job, by the job's name."""

    def call(*objects, **options):
        decoded = read(*objects, **options)
        pods = {pod.uid: pod for pod in (*decoded.pods, *decoded.manifests)}
        decisions = {}
        kueue = kueue_decisions(decoded, build_cluster_state(decoded))
        for admission in kueue.admissions() if kueue else ():
            pod = pods[admission.pods[0]]
            decisions.setdefault(pod.owner.name if pod.owner else pod.name, admission)
        return decisions

    return call
