"""Device objects as model records."""

from typing import Any

import pytest

from springtide.base import quantity
from springtide.base.taints import Taint, Toleration
from springtide.model.pod import PodClaim
from springtide.model.resource_claims import (
    ClaimAllocation,
    ClaimContent,
    ClaimDeviceRequest,
    ClaimedDevice,
    DeviceConstraint,
    DraObjects,
    ExactRequest,
    FirstAvailableRequest,
)
from springtide.model.resource_slices import (
    CapacityRequestPolicy,
    CounterSet,
    DeviceCapacity,
    DeviceClass,
    NodeScope,
    RequestRange,
    ResourceSlice,
    SliceDevice,
    TaintRule,
    VersionAttribute,
)
from springtide.wire.config.template_slices import read_slices, slice_entries
from springtide.wire.origin import Origin
from tests.support.builders.decoded import read
from tests.support.builders.records import term


def dra_object(kind: str, version: str = "v1", name: str = "x", **fields: Any) -> dict[str, Any]:
    metadata = {"name": name, **fields.pop("metadata", {})}
    return {
        "apiVersion": f"resource.k8s.io/{version}",
        "kind": kind,
        "metadata": metadata,
        **fields,
    }


def devices(*objects: dict[str, Any]) -> DraObjects:
    decoded = read(*objects)
    assert decoded.problems == ()
    return decoded.device_objects


def resource_slice(*entries: dict[str, Any], **fields: Any) -> dict[str, Any]:
    pool = {"name": "p", "generation": 2, "resourceSliceCount": 3}
    spec = {"driver": "d.io", "pool": pool, "devices": list(entries), **fields}
    return dra_object("ResourceSlice", spec=spec)


def resource_claim(*requests: dict[str, Any], **fields: Any) -> dict[str, Any]:
    spec = {"devices": {"requests": list(requests), **fields}}
    return dra_object("ResourceClaim", spec=spec)


def test_slice_is_decoded_with_its_node_and_pool() -> None:
    counters = {"name": "set", "counters": {"slices": {"value": "7"}}}

    slices = devices(resource_slice(nodeName="n", sharedCounters=[counters])).slices

    assert slices == {
        "x": ResourceSlice(
            name="x",
            driver="d.io",
            pool="p",
            generation=2,
            slice_count=3,
            scope=NodeScope(node_name="n"),
            shared_counters=(CounterSet("set", (("slices", quantity.parse("7")),)),),
        )
    }


@pytest.mark.parametrize(
    ("fields", "scope"),
    [
        ({"allNodes": True}, NodeScope(is_everywhere=True)),
        (
            {
                "nodeSelector": {
                    "nodeSelectorTerms": [
                        {"matchExpressions": [{"key": "zone", "operator": "In", "values": ["a"]}]}
                    ]
                }
            },
            NodeScope(terms=(term("zone", "In", "a"),)),
        ),
        ({"perDeviceNodeSelection": True}, None),
    ],
)
def test_a_slice_may_be_for_several_nodes(fields: dict[str, Any], scope: NodeScope | None) -> None:
    parsed = devices(resource_slice(**fields)).slices["x"]

    assert parsed.scope == scope
    assert parsed.is_per_device == (scope is None)


def test_all_device_fields_are_decoded() -> None:
    device = {
        "name": "d0",
        "attributes": {
            "model": {"string": "a100"},
            "index": {"int": 0},
            "healthy": {"bool": False},
            "other.io/version": {"version": "1.2.3"},
            "listed": {"ints": [1]},
        },
        "capacity": {"memory": {"value": "40Gi"}},
        "consumesCounters": [{"counterSet": "set", "counters": {"slices": {"value": "1"}}}],
        "nodeName": "n",
        "taints": [{"key": "bad", "effect": "NoExecute"}],
        "allowMultipleAllocations": True,
        "bindsToNode": True,
        "bindingConditions": ["ready"],
    }

    (parsed,) = devices(resource_slice(device)).slices["x"].devices

    assert parsed == SliceDevice(
        name="d0",
        attributes=(
            ("d.io/healthy", False),
            ("d.io/index", 0),
            ("d.io/listed", (1,)),
            ("d.io/model", "a100"),
            ("other.io/version", VersionAttribute("1.2.3")),
        ),
        capacity=(DeviceCapacity(name="memory", value=quantity.parse("40Gi")),),
        consumes=(CounterSet("set", (("slices", quantity.parse("1")),)),),
        scope=NodeScope(node_name="n"),
        taints=(Taint(key="bad", effect="NoExecute"),),
        allows_multiple=True,
        binds_to_node=True,
        binding_conditions=("ready",),
    )


def test_a_request_policy_is_read() -> None:
    policy = {
        "default": "1Gi",
        "validValues": ["1Gi", "2Gi"],
        "validRange": {"min": "1Gi", "max": "8Gi", "step": "1Gi"},
    }
    device = {"name": "d", "capacity": {"memory": {"value": "8Gi", "requestPolicy": policy}}}

    (parsed,) = devices(resource_slice(device)).slices["x"].devices

    one, two, eight = (quantity.parse(text) for text in ("1Gi", "2Gi", "8Gi"))
    assert parsed.capacity[0].policy == CapacityRequestPolicy(
        default=one, values=(one, two), range=RequestRange(low=one, high=eight, step=one)
    )


def test_v1beta1_device_is_decoded() -> None:
    basic = {"attributes": {"model": {"string": "a"}}, "capacity": {"memory": {"value": 1}}}
    older = dra_object(
        "ResourceSlice",
        "v1beta1",
        spec={"driver": "d.io", "pool": {"name": "p"}, "devices": [{"name": "d", "basic": basic}]},
    )

    (parsed,) = devices(older).slices["x"].devices

    assert parsed.attributes == (("d.io/model", "a"),)
    assert parsed.capacity == (DeviceCapacity(name="memory", value=quantity.parse("1")),)


def test_classes_and_taint_rules_are_read() -> None:
    selectors = [{"cel": {"expression": "true"}}]
    device_class = dra_object(
        "DeviceClass",
        metadata={"creationTimestamp": "2026-01-01T00:00:00Z"},
        spec={"selectors": selectors, "extendedResourceName": "example.com/gpu"},
    )
    taint = {
        "key": "bad",
        "value": "yes",
        "effect": "NoSchedule",
        "timeAdded": "2026-01-01T00:00:00Z",
    }
    rule = dra_object(
        "DeviceTaintRule",
        spec={"deviceSelector": {"driver": "d.io", "device": "d"}, "taint": taint},
    )

    objects = devices(device_class, rule)

    assert objects.classes == {
        "x": DeviceClass(
            name="x",
            selectors=("true",),
            extended_resource="example.com/gpu",
            created="2026-01-01T00:00:00Z",
        )
    }
    assert objects.taint_rules == {
        "x": TaintRule(name="x", taint=Taint(key="bad", value="yes"), driver="d.io", device="d")
    }


def test_a_claim_is_read_as_an_api_server_stores_it() -> None:
    bare = {"name": "bare", "exactly": {"deviceClassName": "gpu"}}
    full = {
        "name": "full",
        "exactly": {
            "deviceClassName": "gpu",
            "selectors": [{"cel": {"expression": "true"}}],
            "allocationMode": "All",
            "adminAccess": True,
            "tolerations": [{"key": "bad", "operator": "Exists"}],
            "capacity": {"requests": {"memory": "1Gi"}},
        },
    }
    constraints = [
        {"requests": ["full"], "matchAttribute": "d.io/numa"},
        {"distinctAttribute": "d.io/index"},
    ]

    content = (
        devices(resource_claim(bare, full, constraints=constraints)).claims["default/x"].content
    )

    assert content == ClaimContent(
        requests=(
            ExactRequest(ClaimDeviceRequest(name="bare", class_name="gpu")),
            ExactRequest(
                ClaimDeviceRequest(
                    name="full",
                    class_name="gpu",
                    selectors=("true",),
                    mode="All",
                    admin_access=True,
                    tolerations=(Toleration(key="bad", operator="Exists"),),
                    capacity=(("memory", quantity.parse("1Gi")),),
                )
            ),
        ),
        constraints=(
            DeviceConstraint(attribute="d.io/numa", requests=("full",)),
            DeviceConstraint(attribute="d.io/index", is_distinct=True),
        ),
    )


def test_first_available_and_v1beta1_requests_are_decoded() -> None:
    alternatives = [{"name": "s0", "deviceClassName": "gpu", "count": 2}]
    objects = devices(
        resource_claim(
            {"name": "r", "firstAvailable": alternatives},
            {"name": "q", "deviceClassName": "gpu", "count": 3},
        )
    )

    assert objects.claims["default/x"].content.requests == (
        FirstAvailableRequest("r", (ClaimDeviceRequest(name="s0", class_name="gpu", count=2),)),
        ExactRequest(ClaimDeviceRequest(name="q", class_name="gpu", count=3)),
    )


def test_claim_allocation_is_decoded() -> None:
    results = [
        {"request": "r", "driver": "d.io", "pool": "p", "device": "d", "adminAccess": True},
        {
            "request": "r",
            "driver": "d.io",
            "pool": "p",
            "device": "e",
            "shareID": "s",
            "consumedCapacity": {"memory": "1Gi"},
        },
        {"request": "r", "driver": "d.io", "pool": "p", "device": "f", "shareID": "s"},
    ]
    field = {"key": "metadata.name", "operator": "In", "values": ["n"]}
    status = {
        "allocation": {
            "devices": {"results": results},
            "nodeSelector": {"nodeSelectorTerms": [{"matchFields": [field]}]},
        },
        "reservedFor": [
            {"resource": "pods", "name": "p", "uid": "u"},
            {"resource": "others", "name": "o", "uid": "o"},
        ],
    }

    claim = devices({**resource_claim(), "status": status}).claims["default/x"]

    assert claim.reserved_for == ("u",)
    assert claim.allocation is not None
    assert claim.allocation.devices == tuple(
        ClaimedDevice(
            request="r",
            driver="d.io",
            pool="p",
            device=name,
            admin_access=is_admin,
            consumed=consumed,
        )
        for name, is_admin, consumed in (
            ("d", True, None),
            ("e", False, (("memory", quantity.parse("1Gi")),)),
            ("f", False, ()),
        )
    )
    assert claim.allocation.terms is not None
    assert claim.allocation.terms[0].fields[0].values == ("n",)


def test_a_claim_without_devices_and_a_template_are_read() -> None:
    request = {"name": "r", "exactly": {"deviceClassName": "gpu"}}
    template = dra_object(
        "ResourceClaimTemplate",
        metadata={"namespace": "team"},
        spec={"spec": {"devices": {"requests": [request]}}},
    )
    empty = {**resource_claim(), "status": {"allocation": {}}}

    objects = devices(template, empty)

    assert objects.templates["team/x"].content.requests == (
        ExactRequest(ClaimDeviceRequest(name="r", class_name="gpu")),
    )
    assert objects.claims["default/x"].allocation == ClaimAllocation()


def test_a_pod_names_its_claims() -> None:
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "p", "uid": "u"},
        "spec": {
            "resourceClaims": [
                {"name": "a", "resourceClaimName": "mine"},
                {"name": "b", "resourceClaimTemplateName": "t"},
            ]
        },
        "status": {
            "resourceClaimStatuses": [{"name": "b", "resourceClaimName": "p-b"}, {"name": "c"}]
        },
    }

    (parsed,) = read(pod).pods

    assert parsed.spec.device_claims == (
        PodClaim(name="a", claim="mine"),
        PodClaim(name="b", template="t"),
    )
    assert parsed.made_claims == (("b", "p-b"), ("c", ""))


REQUEST = "spec.devices.requests[0]"


@pytest.mark.parametrize(
    ("broken", "field", "remedy"),
    [
        (resource_slice({"name": ""}), "spec.devices[0].name", "set one"),
        (
            resource_slice({"name": "d", "attributes": {"a": {"int": 1, "bool": True}}}),
            'spec.devices[0].attributes["a"]',
            "set only one",
        ),
        (
            resource_slice({"name": "d", "capacity": {"memory": {"value": "much"}}}),
            'spec.devices[0].capacity["memory"].value',
            "use a value such as",
        ),
        (
            resource_slice({"name": 5}),
            "spec.devices[0].name",
            "expected a string, got an integer; put it in quotes",
        ),
        (
            resource_slice(sharedCounters=[{"name": "s", "counters": {"c": {"value": "x"}}}]),
            'spec.sharedCounters[0].counters["c"]',
            "use a value such as",
        ),
        (
            dra_object("DeviceClass", spec={"selectors": [{}]}),
            "spec.selectors[0]",
            "set `cel.expression`",
        ),
        (dra_object("DeviceTaintRule", spec={}), "spec.taint", "add it"),
        (resource_claim({"name": "r"}), REQUEST, "set `exactly` or `firstAvailable`"),
        (
            resource_claim({"name": "r", "exactly": {"allocationMode": "Some"}}),
            f"{REQUEST}.exactly.allocationMode",
            "use ExactCount or All",
        ),
        (
            resource_claim({"name": "r", "exactly": {"count": -1}}),
            f"{REQUEST}.exactly.count",
            "use a positive integer",
        ),
        (
            resource_claim(constraints=[{"requests": ["r"]}]),
            "spec.devices.constraints[0]",
            "set exactly one of",
        ),
        (dra_object("ResourceClaim", name=""), "metadata.name", "set one"),
    ],
)
def test_malformed_object_is_skipped_and_the_rest_are_decoded(
    broken: dict[str, Any], field: str, remedy: str
) -> None:
    decoded = read(broken, dra_object("DeviceClass", name="fine"))

    (problem,) = decoded.problems
    assert (problem.source, problem.field) == ("in.json", field)
    assert remedy in problem.message
    assert list(decoded.device_objects.classes) == ["fine"]


def test_an_object_that_is_given_twice_counts_once() -> None:
    decoded = read(resource_slice(nodeName="n"), resource_slice(nodeName="m"))

    assert [problem.object for problem in decoded.problems] == ["ResourceSlice/x"]
    assert decoded.device_objects.slices["x"].scope == NodeScope(node_name="n")


@pytest.mark.parametrize(
    ("selector", "selects_nothing"), [(None, True), ({}, False), ({"all": True}, False)]
)
def test_only_a_taint_rule_without_a_selector_selects_nothing(
    selector: Any, *, selects_nothing: bool
) -> None:
    rule = dra_object("DeviceTaintRule", spec={"deviceSelector": selector, "taint": {"key": "bad"}})

    (parsed,) = devices(rule).taint_rules.values()

    assert (parsed.selects_nothing, parsed.unknown_fields) == (selects_nothing, ())


def test_stored_template_keeps_lists_and_stays_unknown() -> None:
    lists = {"a": {"ints": [1]}, "b": {"bools": [True]}, "c": {"strings": ["x"]}, "d": {"versions": ["1.0.0"]}}  # fmt: skip
    part = devices(resource_slice({"name": "d0", "attributes": lists}, novel=1)).slices["x"]

    (restored,) = read_slices(slice_entries([part]), origin=Origin(source="status"), path=())

    assert len(part.devices[0].attributes) == len(lists)
    assert restored.devices[0].attributes == part.devices[0].attributes
    assert restored.devices[0].unknown_fields == ("spec.devices[0].unknown_novel",)
