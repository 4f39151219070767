"""Where Kubernetes 1.37 and 1.38 differ, the version of the nodes decides."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders.applied import (
    Reports,
    manifest,
    node,
    running,
    service,
    stored,
    template,
)

OLD, PREVIOUS, NEW = "v1.34.3", "v1.37.2-eks-1", "v1.38.0"
RECREATE = {"type": "Recreate"}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def node_of(version, name="a", gpus=1, **labels):
    value = node(name, gpus, **labels)
    value["status"]["nodeInfo"] = {"kubeletVersion": version}
    return value


def pod(name, gpus=1, labels=None, **spec):
    return manifest("v1", "Pod", template(gpus, **spec)["spec"], name, labels=labels or {})


def bound(name, on, labels=None, **spec):
    return stored(pod(name, labels=labels, nodeName=on, **spec), {"phase": "Running"})


def outcome(reports, cluster, manifests):
    """Return `yes`, `no` or `incomplete`, and the text of the report."""
    code, report = reports.run("why", cluster, manifests)
    is_incomplete = any(problem["isBlocking"] for problem in report["problems"])
    return "yes" if code == 0 else "incomplete" if is_incomplete else "no", json.dumps(report)


@pytest.mark.parametrize(
    ("versions", "expected"),
    [([NEW], "yes"), ([PREVIOUS, NEW], "yes"), ([PREVIOUS], "no"), (["kwok-v0.8"], "yes")],
)
def test_recreate_of_a_stateful_set_needs_1_38(reports, versions, expected):
    cluster = [node_of(version, f"n{index}") for index, version in enumerate(versions)]

    result, text = outcome(reports, cluster, [service(kind="StatefulSet", updateStrategy=RECREATE)])

    assert result == expected
    assert ("Recreate needs Kubernetes 1.38" in text) == (NEW not in versions)
    assert outcome(reports, cluster, [service(kind="StatefulSet")])[0] == "yes"


def test_stored_recreate_shows_that_an_older_cluster_has_the_gate(reports):
    old = service(kind="StatefulSet", updateStrategy=RECREATE)
    update = service(1, template(image="app:2"), "StatefulSet", updateStrategy=RECREATE)

    assert outcome(reports, [node_of(PREVIOUS), *running(old, ["a"])], [update])[0] == "yes"


def test_recreate_has_no_settings_of_a_rolling_update(reports):
    strategy = RECREATE | {"rollingUpdate": {"partition": 0}}

    result, text = outcome(
        reports, [node_of(NEW)], [service(kind="StatefulSet", updateStrategy=strategy)]
    )

    assert (result, "Recreate has no such settings" in text) == ("no", True)


@pytest.mark.parametrize(("strategy", "expected"), [(RECREATE, "yes"), ({}, "no")])
def test_recreate_deletes_all_old_pods_before_the_first_new_pod(reports, strategy, expected):
    """No new pod may run in the zone of an old one."""
    old = service(2, template(), "StatefulSet", updateStrategy=strategy)
    cluster = [node_of(NEW, "a"), node_of(NEW, "b"), *running(old, ["a", "b"])]
    update = service(2, template(image="app:2"), "StatefulSet", updateStrategy=strategy)
    update["spec"]["template"]["spec"]["affinity"] = {
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "zone", "labelSelector": {"matchLabels": {"old": "yes"}}}
            ]
        }
    }
    for item in cluster:
        item["metadata"]["labels"] = item["metadata"].get("labels", {}) | {
            "zone": "z",
            "old": "yes",
        }

    assert outcome(reports, cluster, [update])[0] == expected


@pytest.mark.parametrize(("strategy", "expected"), [(RECREATE, "yes"), ({}, "incomplete")])
def test_recreate_does_not_wait_for_an_unready_pod(reports, strategy, expected):
    old = service(1, template(), "StatefulSet", updateStrategy=strategy)
    update = service(1, template(image="app:2"), "StatefulSet", updateStrategy=strategy)
    cluster = [node_of(NEW), *running(old, ["a"], is_ready=False)]

    assert outcome(reports, cluster, [update])[0] == expected


def spread(selector):
    constraint = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    return pod("new", topologySpreadConstraints=[constraint | {"labelSelector": selector}])


def uneven(version):
    """Zone 1 has a pod and room, and zone 2 has neither."""
    return [node_of(version, "a", 2, zone="1"), node_of(version, "b", 0, zone="2"), bound("x", "a")]


@pytest.mark.parametrize(
    ("version", "expected"),
    [(NEW, "no"), (OLD, "yes"), (PREVIOUS, "incomplete"), ("", "incomplete")],
)
def test_spread_with_an_empty_selector_counts_all_pods_since_1_38(reports, version, expected):
    assert outcome(reports, uneven(version), [spread({})])[0] == expected
    assert outcome(reports, uneven(version), [spread({"matchLabels": {"a": "b"}})])[0] == "yes"


@pytest.mark.exhaustive
def test_anonymised_snapshot_keeps_the_release_and_nothing_else_of_the_version(
    reports, tmp_path, capsys
):
    path = tmp_path / "dump.json"
    path.write_text(json.dumps({"kind": "List", "items": uneven("v1.38.1-acme.7")}))
    run(["snapshot", str(path), "--anonymise"])

    text = capsys.readouterr().out

    assert "v1.38.0" in text
    assert "acme" not in text


@pytest.mark.parametrize("labels", [{}, {"app": "x"}])
@pytest.mark.parametrize(
    ("version", "victim"), [(NEW, "other/free"), (PREVIOUS, "default/guarded")]
)
def test_preemption_respects_a_budget_with_an_empty_selector_since_1_38(
    reports, version, victim, labels
):
    budget = manifest("policy/v1", "PodDisruptionBudget", {"selector": {}, "minAvailable": 1})
    free = bound("free", "b", priority=2)
    free["metadata"]["namespace"] = "other"
    cluster = [
        node_of(version, "a"),
        node_of(version, "b"),
        bound("guarded", "a", labels, priority=1),
        free,
    ]
    cluster += [
        stored(budget, {"disruptionsAllowed": 0}),
        stored(pod("new", priority=9), {"phase": "Pending"}),
    ]

    _, report = reports.run("why", cluster, (), "default/new")

    (entry,) = report["pods"]
    assert entry["changes"][0]["pods"] == [victim]


def pod_level(resources, init=None):
    value = pod("new", resources=resources)
    if init:
        value["spec"]["initContainers"] = [{"name": "i", "image": "i", "resources": init}]
    return value


def quota(**hard):
    return stored(manifest("v1", "ResourceQuota", {"hard": hard}, "q"))


def huge_pages_up_to(amount):
    limits = [{"type": "Pod", "max": {"hugepages-2Mi": amount}}]
    return stored(manifest("v1", "LimitRange", {"limits": limits}, "r"))


def with_huge_pages():
    value = pod_level({"limits": {"cpu": "2", "hugepages-2Mi": "8Mi"}})
    value["spec"]["containers"][0]["resources"]["limits"] |= {"cpu": "1", "hugepages-2Mi": "2Mi"}
    return value


def init_with(cpu):
    return pod_level({"limits": {"cpu": "2"}}, {"requests": {"cpu": "1"}, "limits": {"cpu": cpu}})


@pytest.mark.parametrize(
    ("version", "expected"), [(NEW, "no"), (OLD, "yes"), (PREVIOUS, "incomplete")]
)
@pytest.mark.parametrize(
    ("denied", "twin"),
    [
        (([], init_with("3")), ([], init_with("2"))),
        (
            ([quota(memory="1Gi")], pod_level({"requests": {"cpu": "1"}})),
            ([quota(memory="1Gi")], pod_level({"requests": {"memory": "1Mi"}})),
        ),
        (
            ([huge_pages_up_to("4Mi")], with_huge_pages()),
            ([huge_pages_up_to("8Mi")], with_huge_pages()),
        ),
    ],
    ids=["init container's limit", "quota", "huge pages"],
)
def test_pod_level_resources_are_checked_further_since_1_38(
    reports, version, expected, denied, twin
):
    worker = node_of(version)
    worker["status"]["allocatable"]["hugepages-2Mi"] = "1Gi"

    assert outcome(reports, [worker, *denied[0]], [denied[1]])[0] == expected
    assert outcome(reports, [worker, *twin[0]], [twin[1]])[0] == "yes"
