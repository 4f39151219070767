"""An update is judged as its own applier leaves it: kubectl, Helm, or server-side apply."""

import copy
import json

import pytest

from tests.support.builders.applied import Reports, node, running, service, template

NEXT = template(image="app:2")
RECREATE = {"type": "Recreate"}
DEFAULT = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}}
RELEASE = {"meta.helm.sh/release-name": "w"}
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
TOLERATIONS = [{"key": "dedicated", "operator": "Exists"}]
APPLIERS = ("kubectl", "helm 3", "helm 4", "flux")


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def fields(value, key=""):
    """Return the `fieldsV1` of whoever has set a value."""
    if key == "containers":
        return {f'k:{{"name":"{item["name"]}"}}': {".": {}} | fields(item) for item in value}
    if not isinstance(value, dict) or key in {"selector", "nodeSelector"}:
        return {}
    return {f"f:{name}": fields(item, name) for name, item in value.items()}


def manager(name, operation, value, day=1):
    time = f"2026-03-0{day}T10:00:00Z"
    return {"manager": name, "operation": operation, "time": time, "fieldsV1": fields(value)}


def deployed(applier, last, nodes, *, patch=None, shows_managers=True):
    """Return what the cluster holds once `last` is applied, and somebody has made a `patch`."""
    workload = copy.deepcopy(last)
    workload["spec"] = {"strategy": DEFAULT} | workload["spec"]
    defaulted = copy.deepcopy(workload["spec"])
    workload["spec"] |= patch or {}
    first, *others = running(workload, nodes)
    notes = {"kubectl": {LAST_APPLIED: json.dumps(last)}, "flux": {}}.get(applier, RELEASE)
    name, operation = {
        "kubectl": ("kubectl-client-side-apply", "Update"),
        "helm 3": ("helm", "Update"),
        "helm 4": ("helm", "Apply"),
        "flux": ("kustomize-controller", "Apply"),
    }[applier]
    # An update also owns the defaults.
    spec = defaulted if operation == "Update" else last["spec"]
    own = {key: value for key, value in spec.items() if key not in (patch or {})}
    managers = [manager(name, operation, {"metadata": {"annotations": notes}, "spec": own})]
    managers += [manager("kubectl-patch", "Update", {"spec": patch}, 2)] if patch else []
    first["metadata"] |= {"annotations": notes, "managedFields": managers * shows_managers}
    return [first, *others]


def tainted(name):
    return node(name, 2) | {"spec": {"taints": [{"key": "dedicated", "effect": "NoSchedule"}]}}


@pytest.mark.parametrize("applier", APPLIERS)
@pytest.mark.parametrize(("kept", "verdict"), [([], "Never"), (TOLERATIONS, "StartsNow")])
def test_a_toleration_that_the_manifest_drops_is_removed(reports, applier, kept, verdict):
    cluster = [tainted("a"), *deployed(applier, service(1, template(tolerations=TOLERATIONS)), "a")]
    pods = template(image="app:2", **({"tolerations": kept} if kept else {}))

    assert reports.verdict(cluster, [service(1, pods)])["verdict"] == verdict


@pytest.mark.parametrize("applier", APPLIERS)
def test_a_renamed_resource_and_label_take_the_place_of_the_old_ones(reports, applier):
    sliced = node("b", 0, slices="yes")
    sliced["status"]["allocatable"]["nvidia.com/mig-1g.10gb"] = "7"
    last = service(1, template(nodeSelector={"whole": "yes"}))
    pods = template(nodeSelector={"slices": "yes"})
    pods["spec"]["containers"][0]["resources"]["limits"] = {"nvidia.com/mig-1g.10gb": 1}
    cluster = [node("a", whole="yes"), sliced, *deployed(applier, last, "a")]

    assert reports.verdict(cluster, [service(1, pods)])["verdict"] == "StartsNow"


@pytest.mark.parametrize("applier", APPLIERS)
@pytest.mark.parametrize(("is_own", "kind"), [(True, "Rollout"), (False, "HasRoom")])
def test_a_dropped_strategy_stays_only_if_another_has_set_it(reports, applier, is_own, kind):
    strategy = {"strategy": RECREATE}
    last, patch = (service(**strategy), None) if is_own else (service(), strategy)
    cluster = [node("a"), *deployed(applier, last, "a", patch=patch)]

    assert reports.verdict(cluster, [service(1, NEXT)])["cause"]["kind"] == kind


@pytest.mark.parametrize("applier", APPLIERS)
def test_an_unchanged_manifest_starts_no_rollout(reports, applier):
    cluster = [node("a"), *deployed(applier, service(), "a")]

    assert reports.verdict(cluster, [service()])["verdict"] == "Scheduled"


@pytest.mark.parametrize("applier", APPLIERS)
def test_what_another_has_added_to_a_container_starts_no_rollout(reports, applier):
    first, replica_set, pod = deployed(applier, service(), "a")
    added = {"name": "main", "workingDir": "/data"}
    for item in (first, replica_set):
        item["spec"]["template"]["spec"]["containers"][0] |= added
    patch = {"spec": {"template": {"spec": {"containers": [added]}}}}
    first["metadata"]["managedFields"].append(manager("injector", "Update", patch))

    assert (
        reports.verdict([node("a"), first, replica_set, pod], [service()])["verdict"] == "Scheduled"
    )


@pytest.mark.parametrize(
    ("applier", "before", "after", "is_refused"),
    [
        ("kubectl", {}, RECREATE, False),
        ("helm 3", {}, RECREATE, False),
        ("helm 4", {}, RECREATE, True),
        ("flux", {}, RECREATE, True),
        ("flux", {}, RECREATE | {"rollingUpdate": None}, True),
        ("flux", {"strategy": {"rollingUpdate": {"maxSurge": 1}}}, RECREATE, False),
    ],
)
def test_server_side_apply_keeps_the_default_rolling_update(
    reports, applier, before, after, is_refused
):
    cluster = [node("a"), *deployed(applier, service(**before), "a")]

    verdict = reports.verdict(cluster, [service(1, NEXT, strategy=after)])

    assert verdict["verdict"] == ("Never" if is_refused else "StartsNow")
    assert ("maxUnavailable: 100%" in verdict["answer"]) == is_refused


@pytest.mark.parametrize("applier", APPLIERS)
def test_the_advice_for_a_stuck_rollout_works_under_each_applier(reports, applier):
    cluster = [node("a", 2), *deployed(applier, service(2), "aa")]
    advised = service(2, NEXT, strategy={"rollingUpdate": {"maxUnavailable": "100%"}})

    stuck = reports.verdict(cluster, [service(2, NEXT)])

    assert (
        stuck["remedy"] == "Raise maxUnavailable in its strategy; at 100%, all old pods go first."
    )
    assert reports.verdict(cluster, [advised])["verdict"] == "StartsNow"


@pytest.mark.parametrize(
    ("applier", "replicas", "verdict"),
    [
        ("helm 4", 3, "Unknown"),
        ("helm 4", 2, "Scheduled"),
        ("flux", 3, "StartsNow"),
        ("helm 3", 3, "StartsNow"),
    ],
)
def test_a_field_of_another_manager_is_a_conflict_unless_it_is_forced(
    reports, applier, replicas, verdict
):
    cluster = [node("a", 4), *deployed(applier, service(), "aa", patch={"replicas": 2})]

    found = reports.verdict(cluster, [service(replicas)])

    assert found["verdict"] == verdict
    assert ("--force-conflicts" in found.get("remedy", "")) == (verdict == "Unknown")


def test_a_controller_that_applies_one_field_is_not_the_applier(reports):
    first, *others = deployed("kubectl", service(), "a")
    first["metadata"]["managedFields"] += [manager("scaler", "Apply", {"spec": {"replicas": 1}}, 2)]

    update = service(1, NEXT, strategy=RECREATE)

    assert reports.verdict([node("a"), first, *others], [update])["verdict"] == "StartsNow"


@pytest.mark.parametrize(
    ("applier", "update", "verdict"),
    [
        ("helm 3", service(1, NEXT), "Never"),
        ("flux", service(1, NEXT), "Unknown"),
        ("flux", service(1, template(image="app:2", tolerations=TOLERATIONS)), "StartsNow"),
        (
            "helm 3",
            service(1, template(image="app:2", tolerations=TOLERATIONS), strategy=RECREATE),
            "Unknown",
        ),
    ],
)
def test_without_managed_fields_a_dump_shows_less(reports, applier, update, verdict):
    last = service(1, template(tolerations=TOLERATIONS))
    cluster = [tainted("a"), *deployed(applier, last, "a", shows_managers=False)]

    found = reports.verdict(cluster, [update])

    assert found["verdict"] == verdict
    assert ("--show-managed-fields" in found.get("remedy", "")) == (verdict == "Unknown")
    assert reports.run("plan", cluster, [update])[0] == (verdict != "StartsNow")


def test_a_dump_does_not_show_who_has_set_the_strategy_of_a_chart(reports):
    stored = deployed("helm 3", service(), "a", patch={"strategy": RECREATE}, shows_managers=False)

    assert reports.verdict([node("a"), *stored], [service(1, NEXT)])["verdict"] == "Unknown"


@pytest.mark.parametrize(("shows_managers", "verdict"), [(True, "Never"), (False, "Unknown")])
def test_a_chart_that_drops_its_replicas_of_zero_starts_a_pod(reports, shows_managers, verdict):
    cluster = [node("a"), *deployed("helm 3", service(0), "", shows_managers=shows_managers)]
    update = service(1, template(9))
    del update["spec"]["replicas"]

    assert reports.verdict(cluster, [update])["verdict"] == verdict


@pytest.mark.parametrize(("gpus", "verdict"), [(2, "StartsNow"), (1, "Never")])
def test_an_unknown_applier_is_not_mentioned_if_all_readings_agree(reports, gpus, verdict):
    last = service()
    last["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": "DEBUG", "value": "1"}]

    code, report = reports.run("why", [node("a", gpus), *running(last, "a")], [service(1, NEXT)])

    assert (report["jobs"][0]["verdict"], report["problems"], code) == (verdict, [], gpus == 1)


@pytest.mark.parametrize(
    "broken", [{"f:spec": {"f:selector": {}, "f:template": 1}}, {"f:spec": []}]
)
def test_malformed_managed_fields_are_reported(reports, broken):
    first, *others = deployed("flux", service(), "a")
    first["metadata"]["managedFields"][0]["fieldsV1"] = broken

    code, report = reports.run("why", [node("a", 2), first, *others], [service(1, NEXT)])

    assert (code, report["problems"][0]["field"]) == (1, "metadata.managedFields")
