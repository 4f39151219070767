"""Work that `why` shares between pods, or skips, changes no entry."""

from math import inf

import pytest

from bench.realistic_cluster import cluster
from springtide.apps.why.causes.explainer import PodExplainer
from springtide.engine.explain import preempt, reduce_requests
from springtide.engine.explain.moves import MoveSearch
from tests.support.builders.scale_down import report_of
from tests.support.sampling import sampled


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(1, 5)))
def test_the_report_is_that_of_one_class_and_node_at_a_time(seed, monkeypatch):
    objects = list(cluster(30, seed))
    together = report_of("why", objects)

    monkeypatch.setattr(PodExplainer, "prepare", lambda *_: None)
    monkeypatch.setattr(PodExplainer, "_shared_key", lambda *_, **__: object())
    monkeypatch.setattr(
        f"{preempt.__name__}._DeviceAwareFilter.least_cost", lambda *_: (0, 0, -inf)
    )
    monkeypatch.setattr(reduce_requests, "is_extended_resource", lambda _: True)
    forgetful = property(lambda _: {}, lambda *_: None)
    monkeypatch.setattr(MoveSearch, "_destinations", forgetful, raising=False)

    assert len(together["pods"]) > 3
    assert report_of("why", objects) == together
