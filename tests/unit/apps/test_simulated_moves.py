"""`gang simulate --move-replicas`."""

import json

import pytest
from click.testing import CliRunner

from bench.scattered import manifests
from springtide.cli.main import springtide
from tests.support.harness.gang_simulation import cluster, indexed_job, service, simulated


@pytest.mark.exhaustive
def test_moves_add_work_where_replicas_are_scattered():
    arguments = ["gang", "simulate", "-", "--days=1", "--seed=401", "--churn=0"]

    def output(*flags):
        return CliRunner().invoke(springtide, [*arguments, *flags], manifests("drawn1")).stdout

    without, moved = (
        json.loads(output("-o", "json", *flags))["total"] for flags in ((), ["--move-replicas"])
    )

    assert moved["preferred"]["moves"] > without["preferred"]["moves"] == 0
    assert (
        moved["preferred"]["netAcceleratorSeconds"] > without["preferred"]["netAcceleratorSeconds"]
    )
    assert moved["baseline"] == without["baseline"]
    assert "Moves of replicas: 1 finished and 0 undone." in output("--move-replicas")


def test_a_run_in_which_nothing_can_move_is_the_same_with_the_setting():
    objects = *cluster(4), service(1, 3, 1), indexed_job("a", 3), indexed_job("b", 2)

    assert simulated(*objects, settings={"move-replicas": "true"}) == simulated(*objects)
