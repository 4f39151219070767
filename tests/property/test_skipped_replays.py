"""An answer is the same with the replays that are skipped for speed."""

import json
import random
from pathlib import Path

import pytest

from bench import clusters
from springtide.apps.why.causes.job_plan import JobPlanner
from springtide.cli.main import run
from springtide.engine.scaleup.verification import PlanVerifier
from tests.support.builders.plain_pods import (
    Json,
    deployment,
    gpu_group,
    gpu_node,
    gpu_pod,
    node_groups,
)
from tests.support.sampling import sampled


def two_pools(rng: random.Random, selector: Json) -> list[Json]:
    """Return a HAMi job without a selector, and CPU pods with this one."""
    hami = json.loads(clusters.node_groups(1, max_size=rng.choice([2, 4, 9])))["groups"][0]
    cpu = gpu_group("cpu", 2, max_size=rng.choice([1, 9]))
    cpu["template"]["labels"] = {"pool": "cpu"}
    node = gpu_node("cpu-0", 2, pool="cpu")
    items = [
        node_groups(hami, cpu),
        node,
        *(clusters.node(n, 1, cards=2, images=0) for n in (0, 1)),
    ]
    for number in range(rng.randint(1, 8)):
        pod = gpu_pod(f"web-{number}", 0, nodeSelector=selector)
        pod["spec"]["containers"][0]["resources"] = {"requests": {"cpu": str(rng.randint(2, 12))}}
        items.append(pod)
    for name in ("rival", "job"):
        memory_mib = rng.choice([20_000, 50_000, 50_000, 90_000])
        limits = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": str(memory_mib)}
        container = {"name": "main", "image": "app:1", "resources": {"limits": limits}}
        items.append(deployment(name, rng.randint(1, 6), 1, containers=[container]))
    return items


def verdict(items: list[Json], folder: Path, capsys: pytest.CaptureFixture[str]) -> Json:
    path = folder / "input.yaml"
    path.write_text("\n---\n".join(map(json.dumps, items)))
    run(["why", "deployment/job", "-f", str(path), "-o", "json"])
    (job,) = json.loads(capsys.readouterr().out)["jobs"]
    return job


@pytest.mark.parametrize("seed", sampled(range(32), 3))
def test_a_hami_job_has_the_same_verdict_beside_the_pods_of_cpu_nodes(
    seed: int, tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    items = two_pools(random.Random(seed), {"pool": "cpu"} if seed % 4 else {})
    with monkeypatch.context() as patch:
        if seed % 4:
            patch.delattr(PlanVerifier, "verify")
        alone = verdict(items, tmp_path, capsys)
    monkeypatch.setattr(JobPlanner, "_device_part_of", {})

    assert alone == verdict(items, tmp_path, capsys)


def test_a_hami_job_beside_another_scale_up_counts_no_nodes_of_a_minimum_size(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    *items, _rival, job = two_pools(random.Random(1), {"pool": "cpu"})
    hami, cpu = items[0]["groups"]
    hami.update(minSize=5, maxSize=9)
    cpu.update(maxSize=9)
    job["spec"]["replicas"] = 5
    (container,) = job["spec"]["template"]["spec"]["containers"]
    container["resources"]["limits"]["nvidia.com/gpumem"] = "50000"

    assert "adding 1 node" in verdict([*items, job], tmp_path, capsys)["answer"]
