"""The page's "What if" says what `why -f` says of the same manifests, whether or not they are valid."""

from collections import Counter
from pathlib import Path
from random import Random

import pytest

from springtide.cli.main import run
from tests.support.builders import applied
from tests.support.builders.pasted import pasted_text
from tests.support.builders.team_cluster import team_cluster
from tests.support.builders.workloads import as_list
from tests.support.harness.file_page import page_client
from tests.support.harness.same_answers import assert_same_answers
from tests.support.sampling import exhaustive

EXAMPLE = Path(__file__).parents[2] / "examples/job-check"
TEXTS = 8
NAME = "the manifest"
"""What the page calls the text in its problems."""


@pytest.fixture
def compare(tmp_path, capsys, monkeypatch):
    """Return a function that asks both, and returns what kind of answer they gave."""
    monkeypatch.chdir(tmp_path)

    def why(cluster, *options):
        code = run(["why", "-f", str(cluster), "-f", NAME, *options])
        return code, *capsys.readouterr()

    def both(client, cluster, text):
        Path(NAME).write_text(text)
        response = client.post("/what-if?token=secret", content=text)
        code, table, error = why(cluster)
        if code == 2:
            assert (response.status_code, error.split()) == (
                400,
                ["Error:", *response.text.split()],
            )
            return "refused"
        assert_same_answers(response.json(), table, why(cluster, "-o", "json")[1])
        return "incomplete" if "Incomplete:" in table else "complete"

    return both


@pytest.mark.parametrize(
    "seeds", [range(2), *map(exhaustive, (range(2, 30), range(30, 60)))], ids=str
)
def test_generated_manifests_get_the_answer_of_why(compare, tmp_path, seeds):
    kinds, path = Counter(), tmp_path / "cluster.json"
    for seed in seeds:
        cluster, rng = team_cluster(seed), Random(seed)
        path.write_text(as_list(cluster))
        # One server answers them all, so no question may leave a trace.
        with page_client(path) as client:
            kinds.update(compare(client, path, pasted_text(rng, cluster)) for _ in range(TEXTS))

    assert min(kinds["complete"], kinds["incomplete"]) >= len(seeds)
    assert kinds["refused"] >= len(seeds) // 10


@pytest.mark.parametrize("name", ["distill", "finetune", "sweep", "train"])
def test_the_guides_jobs_get_the_answer_of_why(compare, name):
    with page_client(EXAMPLE / "cluster") as client:
        text = (EXAMPLE / f"jobs/{name}.yaml").read_text()

        assert compare(client, EXAMPLE / "cluster", text) == "complete"


def test_an_update_is_judged_against_the_stored_workload_each_time(compare, tmp_path):
    path = tmp_path / "cluster.json"
    path.write_text(as_list([applied.node("a", 4), *applied.running(applied.service(2), "aa")]))

    with page_client(path) as client:
        for replicas, verdict in (4, "StartsNow"), (5, "Never"), (2, "Scheduled"):
            text = as_list([applied.service(replicas)])
            compare(client, path, text)

            (job,) = client.post("/what-if?token=secret", content=text).json()["jobs"]
            assert job["verdict"] == verdict
