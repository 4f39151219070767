"""What Kueue charges for claims, and for extended resources that a DeviceClass supplies."""

import pytest

from springtide.model.admission import AdmissionState
from tests.support.builders import dra_manifests as dra
from tests.support.builders.kueue import (
    GPU,
    configuration,
    job,
    queue,
    resource_groups,
    with_requests,
)

ADMITTED, WAITING = AdmissionState.ADMITTED, AdmissionState.WAITING
NEVER, UNKNOWN = AdmissionState.NEVER, AdmissionState.UNKNOWN
CLASS = dra.device_class(extendedResourceName=GPU)


def mappings(gates=None, **fields):
    mapping = {"name": "gpus", "deviceClassNames": [dra.DRIVER], **fields}
    return configuration(resources={"deviceClassMappings": [mapping]}, featureGates=gates or {})


def quota(count, resource="gpus"):
    return queue("q", {}, resourceGroups=resource_groups({"a": count}, resource))


def template(**request):
    value = dra.claim_template("two", 2, **request)
    value["metadata"]["namespace"] = "ml"
    return value


def claiming(name="j", **reference):
    claim = {"name": "gpu", **(reference or {"resourceClaimTemplateName": "two"})}
    value = job(name, "q", pod={"resourceClaims": [claim]})
    value["spec"]["template"]["spec"]["containers"][0]["resources"] = {}
    return value


def backed(name="j"):
    return with_requests(job(name, "q", 1, 2))


both_forms = pytest.mark.parametrize("new", [claiming(), backed()], ids=["claim", "backed"])


@both_forms
@pytest.mark.parametrize(("count", "state"), [(2, ADMITTED), (1, NEVER)])
def test_devices_are_charged_under_the_mapped_name(decide, new, count, state):
    assert decide(mappings(), quota(count), CLASS, template(), new)["j"].state is state


@pytest.mark.parametrize(("count", "state"), [(4, ADMITTED), (3, WAITING)])
def test_claims_and_backed_jobs_share_one_quota(decide, count, state):
    decisions = decide(mappings(), quota(count), CLASS, template(), claiming("a"), backed("b"))

    assert (decisions["a"].state, decisions["b"].state) == (ADMITTED, state)


@both_forms
@pytest.mark.parametrize("resource", ["gpus", GPU])
def test_job_is_unknown_without_the_configuration(decide, new, resource):
    admission = decide(quota(2, resource), CLASS, template(), new)["j"]

    assert (admission.state, "kueue-manager-config" in admission.remedy) == (UNKNOWN, True)


@pytest.mark.parametrize(("count", "state"), [(2, ADMITTED), (1, NEVER)])
@pytest.mark.parametrize("resource", [GPU, f"deviceclass.resource.kubernetes.io/{dra.DRIVER}"])
def test_limit_without_a_request_is_mapped_too(decide, resource, count, state):
    new = job("j", "q")
    new["spec"]["template"]["spec"]["containers"][0]["resources"] = {"limits": {resource: 2}}

    assert decide(mappings(), quota(count), CLASS, new)["j"].state is state


@pytest.mark.parametrize(
    ("restart", "state"), [({"restartPolicy": "Always"}, NEVER), ({}, ADMITTED)]
)
def test_devices_of_a_sidecar_add_to_those_of_the_containers(decide, restart, state):
    helper = {"name": "helper", "image": "app", "resources": {"limits": {GPU: 1}}, **restart}
    new = job("j", "q", 1, 2, pod={"initContainers": [helper]})

    assert decide(mappings(), quota(2), CLASS, new)["j"].state is state


@pytest.mark.parametrize(("is_admin", "state"), [(True, ADMITTED), (False, NEVER)])
def test_admin_access_is_free(decide, is_admin, state):
    objects = mappings(), quota(1), CLASS, template(adminAccess=is_admin)

    assert decide(*objects, claiming())["j"].state is state


def alternatives(*requests):
    value = template()
    listed = [
        {"name": f"r{number}", "deviceClassName": name, "count": count}
        for number, (name, count) in enumerate(requests)
    ]
    value["spec"]["spec"]["devices"]["requests"] = [{"name": "gpu", "firstAvailable": listed}]
    return value


@pytest.mark.parametrize(
    ("second", "count", "state", "text"),
    [
        (("same", 2), 2, ADMITTED, ""),
        (("same", 2), 1, NEVER, "gpus"),
        (("same", 1), 2, NEVER, "differ in their count or quota"),
        (("apart", 2), 2, NEVER, "differ in their count or quota"),
        (("unmapped", 2), 2, NEVER, "lack DeviceClass unmapped"),
    ],
)
def test_alternatives_are_charged_once_if_they_cost_the_same(decide, second, count, state, text):
    config = mappings(deviceClassNames=[dra.DRIVER, "same"])
    config["resources"]["deviceClassMappings"] += [{"name": "x", "deviceClassNames": ["apart"]}]

    decisions = decide(config, quota(count), alternatives((dra.DRIVER, 2), second), claiming())

    assert (decisions["j"].state, text in decisions["j"].reason) == (state, True)


def test_template_with_a_constraint_is_admitted(decide):
    constrained = template()
    constrained["spec"]["spec"]["devices"]["constraints"] = [{"matchAttribute": "a.example/numa"}]

    assert decide(mappings(), quota(2), CLASS, constrained, claiming())["j"].state is ADMITTED


@pytest.mark.parametrize(("classes", "state"), [([], NEVER), ([CLASS], ADMITTED)])
def test_template_needs_its_device_class(decide, classes, state):
    listed = {"apiVersion": CLASS["apiVersion"], "kind": "DeviceClassList", "items": classes}

    assert decide(mappings(), quota(2), listed, template(), claiming())["j"].state is state


def test_backed_job_is_unknown_if_the_input_has_mappings_but_no_classes(decide):
    assert decide(mappings(), quota(2), backed())["j"].state is UNKNOWN


@pytest.mark.parametrize(
    "config",
    [
        configuration(),
        mappings(deviceClassNames=["other"]),
        mappings({"KueueDRAIntegration": False}),
        mappings({"KueueDRAIntegrationExtendedResource": False}),
    ],
)
def test_backed_job_keeps_its_resource_unless_a_mapping_applies(decide, config):
    assert decide(config, quota(2, GPU), CLASS, backed())["j"].state is ADMITTED


@pytest.mark.parametrize(
    ("objects", "state", "text"),
    [
        ([mappings(), template(allocationMode="All")], NEVER, "allocationMode: All"),
        ([mappings({"KueueDRAIntegration": False}), template()], NEVER, "refuses device claims"),
        ([mappings(deviceClassNames=["other"]), template()], NEVER, "lack DeviceClass"),
        ([mappings(), template(selector="true")], UNKNOWN, "compares the selectors"),
        ([mappings(sources=[{"counter": {"name": "memory"}}]), template()], UNKNOWN, "sources"),
        ([mappings()], UNKNOWN, "two is not in the input"),
        ([configuration(), template()], NEVER, "lack DeviceClass"),
    ],
)
def test_claim_that_kueue_cannot_count_is_not_admitted(decide, objects, state, text):
    admission = decide(objects, quota(2), CLASS, claiming())["j"]

    assert (admission.state, text in admission.reason) == (state, True)


def test_job_that_names_a_claim_is_refused_and_takes_no_quota(decide):
    shared = claiming("a", resourceClaimName="shared")

    decisions = decide(mappings(), quota(2), CLASS, shared, backed("b"))

    assert (decisions["a"].state, decisions["b"].state) == (NEVER, ADMITTED)
