"""Work that `why` shares between pods, or skips, changes no entry."""

import pytest

from bench.realistic_cluster import cluster
from springtide.apps.why.causes.explainer import PodExplainer
from springtide.engine.explain import reduce_requests
from springtide.engine.explain.moves import MoveSearch
from springtide.engine.placement.victim_search import NodeTrial
from tests.support.builders.scale_down import report_of
from tests.support.sampling import sampled


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(1, 5)))
def test_the_report_is_that_of_one_class_and_node_at_a_time(seed, monkeypatch):
    objects = list(cluster(30, seed))
    together = report_of("why", objects)

    monkeypatch.setattr(PodExplainer, "prepare", lambda *_: None)
    monkeypatch.setattr(PodExplainer, "_shared_key", lambda *_, **__: object())
    monkeypatch.setattr(NodeTrial, "_shortages", lambda *_: ())
    monkeypatch.setattr(reduce_requests, "is_extended_resource", lambda _: True)
    forgetful = property(lambda _: {}, lambda *_: None)
    monkeypatch.setattr(MoveSearch, "_destinations", forgetful, raising=False)

    assert len(together["pods"]) > 3
    assert report_of("why", objects) == together
