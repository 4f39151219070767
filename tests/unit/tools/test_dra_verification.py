"""The generator of `tools/verify.py --dra`."""

import hashlib
import json

import pytest

from tools.verification import dra_cases, generator
from tools.verification.scenario import CLAIM_COUNT, GPU


@pytest.fixture(scope="module")
def generated():
    """Return the clusters of a run of 200 cases, each with all its workloads."""
    clusters = []
    for index in range(20):
        cluster, cases = dra_cases.generate(1, index)
        workloads = [item for owner in (cluster, *cases) for item in owner.workloads]
        clusters.append((cluster, workloads))
    return clusters


def requests_gpus(workload):
    return GPU in workload.container["resources"].get("limits", {})


def test_seed_and_index_determine_the_cluster_and_its_cases():
    assert dra_cases.generate(1, 2) == dra_cases.generate(1, 2)
    assert dra_cases.generate(1, 2) != dra_cases.generate(2, 2)


def test_seed_without_dra_keeps_the_cases_that_were_measured():
    objects = []
    for index in range(10):
        cluster, cases = generator.generate(1380, index)
        objects += [*cluster.objects, *cluster.late_objects, *cluster.node_groups({})]
        objects += [item.objects() for owner in (cluster, *cases) for item in owner.workloads]

    assert hashlib.sha256(json.dumps(objects).encode()).hexdigest()[:16] == "440a1ed9556ccf03"


def test_run_has_every_form_and_every_kind_of_claim(generated):
    used = {name for _, workloads in generated for item in workloads for name in item.features}

    assert used >= {edit.__name__ for edit in (*dra_cases.FORMS, *dra_cases.CLAIM_CONTENTS)}


def test_run_has_a_tight_quota_of_each_name(generated):
    tight = set()
    for cluster, _ in generated:
        for quota in cluster.objects:
            if quota["kind"] == "ResourceQuota":
                tight |= {name for name, amount in quota["spec"]["hard"].items() if int(amount) < 8}

    assert tight == {dra_cases.CLASS_DEVICES, f"requests.{GPU}", CLAIM_COUNT}


def test_run_has_tainted_cards_and_cards_on_which_a_selector_fails(generated):
    cards = []
    for cluster, _ in generated:
        for node, pool in cluster.nodes().items():
            for resource_slice in pool.slices(node)[:1]:
                cards += resource_slice["spec"]["devices"]
    late_kinds = {item["kind"] for cluster, _ in generated for item in cluster.late_objects}

    assert "DeviceTaintRule" in late_kinds
    assert any("taints" in card for card in cards)
    assert any("type" not in card["attributes"] for card in cards)
    assert any("productName" not in card["attributes"] for card in cards)


def test_pod_has_a_claim_and_requests_gpus_only_where_no_device_plugin_runs(generated):
    seen = set()
    for cluster, workloads in generated:
        has_plugin = any(GPU in pool.resources()["allocatable"] for pool in cluster.pools)
        for workload in filter(requests_gpus, workloads):
            seen.add((has_plugin, "resourceClaims" in workload.spec))

    assert seen == {(False, False), (False, True), (True, False)}
