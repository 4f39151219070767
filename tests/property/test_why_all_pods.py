"""Work that `why` shares between pods changes no entry."""

import pytest

from bench.realistic_cluster import cluster
from springtide.apps.why.explainer import PodExplainer
from tests.support.builders.scale_down import report_of
from tests.support.sampling import sampled


@pytest.mark.parametrize("seed", sampled(range(1, 5)))
def test_evaluating_all_classes_on_new_nodes_gives_the_entries_of_one_at_a_time(seed, monkeypatch):
    objects = list(cluster(30, seed))
    together = report_of("why", objects)

    monkeypatch.setattr(PodExplainer, "prepare", lambda *_: None)

    assert len(together["pods"]) > 3
    assert report_of("why", objects) == together
