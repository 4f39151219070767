"""The pods that `why` suggests to remove are those that kube-scheduler preempts."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders.gpu_clusters import GPU, plain_node, stored


@pytest.mark.parametrize(
    ("policy", "victims"),
    [("PreemptLowerPriority", ["default/a", "default/b"]), ("Never", ["default/large"])],
)
def test_the_fewest_pods_are_suggested_only_if_kube_scheduler_preempts_none(
    policy, victims, tmp_path, capsys
):
    items = [
        plain_node("n1", {GPU: 2}),
        plain_node("n2", {GPU: 2}),
        stored("large", {GPU: 2}, nodeName="n1", priority=5),
        *(stored(name, {GPU: 1}, nodeName="n2") for name in "ab"),
        stored("new", {GPU: 2}, priority=9, preemptionPolicy=policy),
    ]
    path = tmp_path / "cluster.yaml"
    path.write_text("\n---\n".join(map(json.dumps, items)))

    run(["why", "pod/new", "-f", str(path), "-o", "json"])

    (entry,) = json.loads(capsys.readouterr().out)["pods"]
    assert [item["pods"] for item in entry["changes"] if item["kind"] == "FreePods"] == [victims]
