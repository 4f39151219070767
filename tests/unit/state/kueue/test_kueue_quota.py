"""Which jobs Kueue admits, into which flavor, and what the others lack."""

import pytest

from springtide.model.admission import AdmissionState
from springtide.state.kueue.decisions import KueueDecisions
from tests.support.builders.kueue import (
    GPU,
    GROUP,
    cohort,
    configuration,
    flavor,
    job,
    kueue_object,
    queue,
    rejected,
    resource_groups,
    running,
    template,
    workload,
)


def outcome(admission):
    """Return the flavors of an admitted job, or else its state."""
    flavors = [name for update in admission.updates for name in update.flavors]
    return ",".join(flavors) or admission.state.value


def outcomes(decisions):
    return {name: outcome(admission) for name, admission in decisions.items()}


def test_admitted_job_gets_the_labels_and_tolerations_of_its_flavor(decide):
    toleration = {"key": "spot", "operator": "Exists"}
    spot = flavor(
        "a", nodeTaints=[{"key": "spot", "effect": "NoSchedule"}], tolerations=[toleration]
    )

    (update,) = decide(queue("q", {"a": 8}), job("j", "q", 2, 4), flavors=[spot])["j"].updates

    assert (len(update.pods), update.node_selector) == (2, (("pool", "a"),))
    assert [entry.key for entry in update.tolerations] == ["spot"]


def test_waiting_job_names_what_it_lacks_and_who_holds_it(decide):
    holders = [running("small", "q", "a", 1, 2), running("large", "q", "a", 2, 2)]

    admission = decide(queue("q", {"a": 8}), holders, job("j", "q", 1, 5))["j"]

    (shortfall,) = admission.shortfalls
    assert (admission.state, shortfall.flavor, shortfall.missing) == (
        AdmissionState.WAITING,
        "a",
        3,
    )
    assert shortfall.holders == (("ml/large", 4), ("ml/small", 2))


def test_finished_workloads_and_reclaimable_pods_hold_no_quota(decide):
    done = running(
        "done", "q", "a", 8, status={"conditions": [{"type": "Finished", "status": "True"}]}
    )
    half = running("half", "q", "a", 8, status={"reclaimablePods": [{"name": "main", "count": 4}]})

    decisions = decide(queue("q", {"a": 8}), done, half, job("j", "q", 4), job("k", "q"))

    assert outcomes(decisions) == {"j": "a", "k": "Waiting"}


def test_queue_status_stands_in_for_workloads_that_are_not_in_the_input(decide):
    status = {"flavorsReservation": [{"name": "a", "resources": [{"name": GPU, "total": "7"}]}]}

    admission = decide(
        queue("q", {"a": 8}, status=status), running("r", "q", "a"), job("j", "q", 2)
    )

    assert admission["j"].shortfalls[0].missing == 1


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("own", "other", "most"),
    [
        ({}, {}, 12),
        ({"borrowingLimit": 2}, {}, 6),
        ({}, {"lendingLimit": 3}, 7),
        ({"borrowingLimit": 0}, {}, 4),
    ],
)
def test_job_borrows_within_the_limits_of_both_queues(decide, own, other, most):
    queues = [
        *queue("q", {"a": {"nominalQuota": 4, **own}}, cohortName="c"),
        *queue("other", {"a": {"nominalQuota": 8, **other}}, cohort="c"),
    ]

    results = [outcome(decide(queues, job("j", "q", pods))["j"]) for pods in (most, most + 1)]

    assert results == ["a", "Never"]


def test_job_borrows_through_the_tree_up_to_its_cohorts_limit(decide):
    tree = [
        cohort("root", quotas={"a": 100}),
        cohort("team", "root", {"a": {"nominalQuota": 2, "borrowingLimit": 3}}),
        *queue("q", {"a": 1}, cohortName="team"),
    ]

    assert outcomes(decide(tree, job("j", "q", 6), job("k", "q"))) == {"j": "a", "k": "Waiting"}


@pytest.mark.parametrize(("policy", "expected"), [("Borrow", "a"), ("TryNextFlavor", "b")])
def test_fungibility_chooses_between_borrowing_and_the_next_flavor(decide, policy, expected):
    fungibility = {"whenCanBorrow": policy}
    queues = queue("q", {"a": 0, "b": 4}, cohortName="c", flavorFungibility=fungibility)

    assert outcome(decide(queues, cohort("c", quotas={"a": 4}), job("j", "q"))["j"]) == expected


NOT_A = {"matchExpressions": [{"key": "pool", "operator": "NotIn", "values": ["a"]}]}
IN_ZONE = {"matchExpressions": [{"key": "zone", "operator": "Exists"}]}


def affinity(*terms):
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    return {"affinity": {"nodeAffinity": required}}


@pytest.mark.parametrize(
    ("pod", "expected"),
    [
        ({"nodeSelector": {"pool": "b"}}, "b"),
        ({"nodeSelector": {"zone": "x"}}, "a"),
        ({"nodeSelector": {"pool": "c"}}, "Never"),
        (affinity(NOT_A), "b"),
        (affinity(NOT_A, IN_ZONE), "a"),
    ],
)
def test_selectors_count_only_on_the_label_keys_of_a_flavor(decide, pod, expected):
    assert outcome(decide(queue("q", {"a": 1, "b": 1}), job("j", "q", pod=pod))["j"]) == expected


@pytest.mark.parametrize(
    ("level", "quotas", "expected"),
    [
        ("rack", {"b": 1, "a": 1}, "a"),
        (None, {"a": 1, "b": 1}, "b"),
        (None, {"a": 1}, "a"),
        ("block", {"a": 1}, "Never"),
    ],
)
def test_topology_flavors_take_the_pod_sets_that_request_one(decide, level, quotas, expected):
    annotations = {f"{GROUP}/podset-required-topology": level} if level else {}
    objects = [
        kueue_object("Topology", "t", {"levels": [{"nodeLabel": "rack"}]}),
        job("j", "q", pod={"metadata": {"annotations": annotations}}),
    ]

    admission = decide(
        queue("q", quotas), objects, flavors=[flavor("a", topologyName="t"), flavor("b")]
    )

    assert outcome(admission["j"]) == expected
    assert all(
        update.topology == ("t" if expected == "a" else "") for update in admission["j"].updates
    )


def test_search_resumes_if_a_pod_set_takes_the_flavor_that_a_later_one_needs(decide):
    pod_sets = [
        {"name": "any", "template": template(4)},
        {"name": "picky", "template": template(4, nodeSelector={"pool": "a"})},
    ]

    decisions = decide(queue("q", {"a": 4, "b": 4}), workload("j", "q", podSets=pod_sets))

    assert outcome(decisions["j"]) == "b,a"


def test_priority_goes_before_age_and_stored_jobs_before_new_ones(decide):
    objects = [
        workload("old", "q", minute=1),
        workload("young", "q", minute=2),
        job("new", "q"),
        job("urgent", "q", labels={f"{GROUP}/priority-class": "high"}),
        kueue_object("WorkloadPriorityClass", "high") | {"value": 9},
    ]

    assert outcomes(decide(queue("q", {"a": 2}), objects)) == {
        "urgent": "a",
        "old": "a",
        "young": "Waiting",
        "new": "Waiting",
    }


@pytest.mark.parametrize(("strategy", "behind"), [("StrictFIFO", "ml/big"), ("BestEffortFIFO", "")])
def test_only_strict_fifo_blocks_behind_the_head(decide, strategy, behind):
    queues = queue("q", {"a": 8}, queueingStrategy=strategy)

    admission = decide(queues, running("r", "q", "a"), workload("big", "q", 8), job("j", "q"))["j"]

    assert (admission.behind, admission.holds_pods) == (behind, bool(behind))


def test_blocked_head_keeps_other_queues_from_borrowing_its_quota(decide, read):
    objects = [
        *queue("owner", {"a": 8}, cohortName="c", queueingStrategy="StrictFIFO"),
        *queue("q", {"a": 0}, cohortName="c"),
        running("r", "q", "a"),
        workload("big", "owner", 8),
    ]

    decision = decide(objects, job("j", "q"))["j"]
    assert decision.behind == "ml/big"
    assert "ml/big, which waits at the head of ClusterQueue owner" in decision.reason
    assert [
        (quota.used, quota.available) for quota in KueueDecisions(read(objects), ()).quotas()
    ] == [
        (0, 0),
        (1, 0),
    ]


def test_quota_left_counts_the_workloads_that_are_about_to_be_admitted(read):
    decoded = read(queue("q", {"a": 8, "b": 4}), running("r", "q", "a", 2), workload("w", "q", 3))

    left = {quota.node_selector: quota.available for quota in KueueDecisions(decoded, ()).quotas()}

    assert left == {(("pool", "a"),): 3, (("pool", "b"),): 4}


def test_job_with_a_minimum_is_admitted_with_as_many_pods_as_fit(decide):
    elastic = job("j", "q", 8, metadata={"annotations": {f"{GROUP}/job-min-parallelism": "2"}})

    admission = decide(queue("q", {"a": 5}), elastic)["j"]

    assert (outcome(admission), len(admission.pods)) == ("a", 5)


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("objects", "remedy"),
    [
        (
            queue("q", {"a": 8, "b": 16}),
            f"raise the nominalQuota of {GPU} in flavor b by 16; or run at most 2 pods at once.",
        ),
        (queue("q", {"a": 4}), "by 28; or request less for each pod."),
        (
            [
                *queue("q", {"a": {"nominalQuota": 8, "borrowingLimit": 0}}, cohortName="c"),
                cohort("c", quotas={"a": 64}),
            ],
            f"raise the borrowingLimit of {GPU} in flavor a by 24",
        ),
        (queue("q", {"a": 8}, cohortName="c"), "The input has no Cohort c"),
        (queue("q", {}, resourceGroups=resource_groups({"a": 1}, "cpu")), f"Add {GPU} to"),
        (queue("q", {"a": 64}, stopPolicy="Hold"), "Set the stopPolicy of ClusterQueue q to None."),
        (queue("q", {"a": 64}, namespaceSelector=None), "{} selects all namespaces"),
    ],
)
def test_job_that_can_never_start_gets_the_smallest_change(decide, objects, remedy):
    admission = decide(objects, job("j", "q", 4, 8))["j"]

    assert admission.state is AdmissionState.NEVER
    assert remedy in admission.remedy


HAMI = {
    "excludeResourcePrefixes": ["cpu"],
    "transformations": [
        {"input": "nvidia.com/gpumem", "strategy": "Replace", "multiplyBy": GPU, "outputs": {"example.com/mem": 1}},
        {"input": GPU, "strategy": "Replace"},
    ],
}  # fmt: skip


@pytest.mark.parametrize("is_in_config_map", [False, True])
def test_transformations_turn_memory_per_card_into_a_total(decide, is_in_config_map):
    config = configuration(resources=HAMI)
    if is_in_config_map:
        data = {"controller_manager_config.yaml": str(config)}
        config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "k"}, "data": data}
    queues = queue("q", {}, resourceGroups=resource_groups({"a": 5000}, "example.com/mem"))
    shared = job("j", "q", 3, 2, pod={"requests": {"nvidia.com/gpumem": 1000, "cpu": 1}})

    assert "and the job needs 6000" in decide(config, queues, shared)["j"].reason


def test_job_is_unknown_if_other_workloads_show_a_transformation_that_is_not_in_the_input(decide):
    charged = running("r", "q", "a", podSets=[{"name": "main", "template": template(4)}])

    admission = decide(queue("q", {"a": 8}), charged, job("j", "q"))["j"]

    assert (admission.state, "kueue-manager-config" in admission.remedy) == (
        AdmissionState.UNKNOWN,
        True,
    )


def test_manifest_of_a_queue_replaces_the_stored_one(decide):
    stored, local = queue("q", {"a": 1})
    stored["metadata"]["uid"] = "uid-q"
    waiting = workload("w", "q", 4, status=rejected("insufficient quota"))

    before = decide(stored, local, waiting)["w"]
    after = decide(stored, local, waiting, queue("q", {"a": 4})[0])["w"]

    assert (outcome(before), outcome(after)) == ("Never", "a")
    assert before.quote == "insufficient quota"


@pytest.mark.parametrize(("quota", "expected"), [(1, "Unknown"), (2, "a")])
def test_fair_sharing_matters_only_if_jobs_compete(decide, quota, expected):
    objects = [configuration(fairSharing={}), cohort("c", quotas={"a": quota})]
    for name in "pq":
        objects += [*queue(name, {"a": 0}, cohortName="c"), job(name, name)]

    assert outcomes(decide(objects)) == {"p": expected, "q": expected}


@pytest.mark.parametrize(
    ("controller", "expected", "text"),
    [
        (f"{GROUP}/multikueue", "Unknown", "MultiKueue runs it in another cluster"),
        ("example.com/budget", "Unknown", "admission check c must pass"),
        (f"{GROUP}/provisioning-request", "a", "admission check c must pass"),
    ],
)
def test_admission_checks_are_named(decide, controller, expected, text):
    check = kueue_object("AdmissionCheck", "c", {"controllerName": controller})

    admission = decide(queue("q", {"a": 1}, admissionChecks=["c"]), check, job("j", "q"))["j"]

    assert (outcome(admission), text in admission.reason + admission.caveat) == (expected, True)


def test_job_waits_for_unready_pods_if_they_block_admission(decide):
    config = configuration("v1beta1", waitForPodsReady={"enable": True})

    admission = decide(config, queue("q", {"a": 8}), running("r", "q", "a"), job("j", "q"))["j"]

    assert "the pods of ml/r must be ready first" in admission.reason
