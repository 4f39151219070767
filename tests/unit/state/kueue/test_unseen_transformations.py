"""A quota for a resource that no node offers suggests a transformation in Kueue's Configuration."""

import pytest

from tests.support.builders import kueue
from tests.support.builders.queued_jobs import gpu_node
from tests.support.harness.reports import Reports

GPU, MEMORY, TOTAL = "nvidia.com/gpu", "example.com/memory", "example.com/total-memory"
JOB = kueue.job("w", "q", pod={"requests": {MEMORY: 4}})


@pytest.fixture
def verdict(tmp_path, capsys):
    def execute(covered, *others):
        node = gpu_node("a")
        node["status"]["allocatable"] |= {MEMORY: "16", "example.com/nic": "1"}
        resources = [{"name": name, "nominalQuota": 8} for name in (GPU, covered)]
        flavors = [{"name": "gpu", "resources": resources}]
        groups = [{"coveredResources": [GPU, covered], "flavors": flavors}]
        queue = kueue.queue("q", {"gpu": 8}, resourceGroups=groups)
        objects = [node, kueue.flavor("gpu"), *queue, *others]
        return Reports(tmp_path, capsys).job(objects, "-n", "ml", "job/w")

    return execute


def test_job_that_the_queue_does_not_cover_is_not_evaluated(verdict):
    job = verdict(TOTAL, JOB)

    assert job["verdict"] == "Unknown"
    assert f"has one for {TOTAL}, which no node offers" in job["answer"]


@pytest.mark.parametrize("covered", ["example.com/nic", "amd.com/gpu", "cpu"])
def test_quota_for_a_real_resource_suggests_nothing(verdict, covered):
    assert verdict(covered, JOB)["verdict"] == "Never"


def test_configuration_decides(verdict):
    rule = {"input": MEMORY, "strategy": "Replace", "outputs": {TOTAL: 1}}
    transforming = kueue.configuration(resources={"transformations": [rule]})

    assert verdict(TOTAL, JOB, kueue.configuration())["verdict"] == "Never"
    assert verdict(TOTAL, JOB, transforming)["verdict"] == "StartsNow"


def test_kueues_own_refusal_decides(verdict):
    status = kueue.rejected(f"resource {MEMORY} unavailable in ClusterQueue")
    workload = kueue.workload("w", "q", 1, 1, status=status)
    workload["spec"]["podSets"][0]["template"] = JOB["spec"]["template"]

    assert verdict(TOTAL, workload)["verdict"] == "Never"
