"""Pod objects as model records."""

import json
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from springtide.base import quantity
from springtide.base.selectors import (
    LabelSelectorRequirement,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    label_selector,
)
from springtide.base.taints import Toleration
from springtide.model.pod import ContainerResize, HostPort, Owner, Pod, PodResize
from springtide.model.pod_affinity import (
    NO_INTER_POD_CONSTRAINTS,
    AffinityTerm,
    InterPodConstraints,
    SpreadConstraint,
)
from springtide.model.volumes import ClaimVolume, DiskKind, DiskVolume, EphemeralVolume
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import DecodeCache, api_fields, decode_pod

CPU_1 = (("cpu", quantity.parse("1")),)
CPU_2 = (("cpu", quantity.parse("2")),)


def pod(
    spec: dict[str, Any] | None = None,
    *,
    metadata: dict[str, Any] | None = None,
    status: dict[str, Any] | None = None,
    cache: DecodeCache | None = None,
) -> Pod:
    obj = {
        "metadata": {"name": "p", "uid": "u", **(metadata or {})},
        "spec": spec or {},
        "status": status or {},
    }
    return decode_pod(json.dumps(obj).encode(), cache or DecodeCache())


def container(**fields: Any) -> dict[str, Any]:
    return {"name": "main", **fields}


def resized(**status: Any) -> PodResize | None:
    spec = {"containers": [container(resources={"requests": {"cpu": "1"}})]}
    return pod(spec, status=status).resize


def error_of(spec: dict[str, Any]) -> MalformedObjectError:
    with pytest.raises(MalformedObjectError) as caught:
        pod(spec)
    return caught.value


def test_a_pod_without_namespace_and_uid_gets_the_defaults() -> None:
    parsed = decode_pod(b'{"metadata":{"name":"p"}}', DecodeCache())

    assert (parsed.namespace, parsed.uid, parsed.phase) == ("default", "default/p", "Pending")


def test_a_pod_without_a_name_is_malformed() -> None:
    with pytest.raises(MalformedObjectError) as caught:
        decode_pod(b'{"metadata":{}}', DecodeCache())

    assert caught.value.field == "metadata.name"


def test_the_owner_is_the_reference_that_controls() -> None:
    references = [
        {"kind": "Foo", "name": "f", "uid": "1"},
        {"kind": "ReplicaSet", "name": "r", "uid": "2", "controller": True},
    ]

    parsed = pod(metadata={"ownerReferences": references})

    assert parsed.owner == Owner(kind="ReplicaSet", name="r", uid="2")


def test_a_pod_without_a_controller_has_no_owner() -> None:
    assert pod(metadata={"ownerReferences": [{"kind": "Foo", "name": "f"}]}).owner is None


def test_unschedulable_reason_is_read_from_the_condition() -> None:
    condition = {
        "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/1",
    }  # fmt: skip

    parsed = pod(status={"conditions": [{"type": "Ready", "status": "False"}, condition]})

    assert (parsed.scheduled_reason, parsed.scheduled_message) == ("Unschedulable", "0/1")


def test_a_scheduled_pod_has_no_such_reason() -> None:
    condition = {"type": "PodScheduled", "status": "True", "reason": "x"}

    assert pod(status={"conditions": [condition]}).scheduled_reason == ""


def test_a_deletion_timestamp_means_terminating() -> None:
    assert pod(metadata={"deletionTimestamp": "2026-11-30T00:00:00Z"}).is_terminating


@pytest.mark.parametrize(
    ("deleted", "condition", "is_preempted"),
    [
        (True, {"status": "True", "reason": "PreemptionByScheduler"}, True),
        (True, {"status": "True", "reason": "EvictionByEvictionAPI"}, False),
        (True, {"status": "False", "reason": "PreemptionByScheduler"}, False),
        (False, {"status": "True", "reason": "PreemptionByScheduler"}, False),
    ],
    ids=["preempted", "evicted", "not any more", "not being deleted"],
)
def test_preempted_pod_is_recognised_by_its_condition(
    deleted: bool,  # noqa: FBT001 - a column of the table
    condition: dict[str, str],
    is_preempted: bool,  # noqa: FBT001 - a column of the table
) -> None:
    metadata = {"deletionTimestamp": "2026-01-01T00:00:00Z"} if deleted else {}
    conditions = [{"type": "DisruptionTarget", **condition}]

    parsed = pod(metadata=metadata, status={"conditions": conditions})

    assert parsed.is_preempted is is_preempted


def test_preemption_fields_are_decoded() -> None:
    spec = {"priority": 7, "preemptionPolicy": "Never"}
    status = {"startTime": "2026-01-01T00:00:00Z", "nominatedNodeName": "n0"}

    parsed = pod(spec, status=status)

    assert (parsed.spec.priority, parsed.spec.may_preempt) == (7, False)
    assert (parsed.started, parsed.nominated_node) == ("2026-01-01T00:00:00Z", "n0")
    assert pod({"preemptionPolicy": "PreemptLowerPriority"}).spec.may_preempt


@pytest.mark.parametrize(
    ("statuses", "is_done"),
    [
        ([], False),
        ([{"state": {"terminated": {"exitCode": 0}}}], True),
        ([{"state": {"terminated": {"exitCode": 1}}}], False),
        ([{"state": {"terminated": {"exitCode": 0}}}, {"state": {"running": {}}}], False),
    ],
)
def test_init_is_done_when_every_init_container_has_succeeded(
    statuses: list[dict[str, Any]], *, is_done: bool
) -> None:
    assert pod(status={"initContainerStatuses": statuses}).is_init_done is is_done


def test_stored_limit_without_a_request_implies_no_request() -> None:
    parsed = pod({"containers": [container(resources={"limits": {"cpu": "1"}})]})

    assert parsed.spec.containers[0].requests == ()
    assert parsed.spec.containers[0].limits == CPU_1


def test_stored_limit_of_an_extended_resource_is_also_its_request() -> None:
    parsed = pod({"containers": [container(resources={"limits": {"nvidia.com/gpu": "1"}})]})

    assert parsed.spec.containers[0].requests == parsed.spec.containers[0].limits


def test_quantities_may_be_numbers() -> None:
    parsed = pod({"containers": [container(resources={"requests": {"cpu": 1}})]})

    assert parsed.spec.containers[0].requests == CPU_1


def test_resources_are_sorted_by_name() -> None:
    requests = {"nvidia.com/gpu": "1", "cpu": "1", "memory": "1Gi"}

    parsed = pod({"containers": [container(resources={"requests": requests})]})

    names = [name for name, _ in parsed.spec.containers[0].requests]
    assert names == ["cpu", "memory", "nvidia.com/gpu"]


def test_only_init_containers_that_restart_are_sidecars() -> None:
    spec = {
        "initContainers": [container(restartPolicy="Always"), container()],
        "containers": [container(restartPolicy="Always")],
    }

    parsed = pod(spec).spec

    assert [init.is_sidecar for init in parsed.init_containers] == [True, False]
    assert not parsed.containers[0].is_sidecar


def test_host_ports_are_those_that_are_claimed_on_the_node() -> None:
    ports = [
        {"containerPort": 80},
        {"containerPort": 81, "hostPort": 8081},
        {"containerPort": 82, "hostPort": 8082, "hostIP": "10.0.0.1", "protocol": "UDP"},
    ]

    parsed = pod({"hostNetwork": True, "containers": [container(ports=ports)]})

    assert parsed.spec.containers[0].host_ports == (
        HostPort(port=8081),
        HostPort(port=8082, host_ip="10.0.0.1", protocol="UDP"),
    )


def test_no_required_affinity_differs_from_one_without_terms() -> None:
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": None}}

    without, empty = pod({}), pod({"affinity": {"nodeAffinity": required}})

    assert without.spec.required_node_terms is None
    assert empty.spec.required_node_terms == ()


def test_required_terms_keep_expressions_and_fields() -> None:
    term = {
        "matchExpressions": [{"key": "gpu", "operator": "In", "values": ["on"]}],
        "matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n"]}],
    }
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}

    terms = pod({"affinity": {"nodeAffinity": required}}).spec.required_node_terms

    assert terms == (
        NodeSelectorTerm(
            expressions=(NodeSelectorRequirement(key="gpu", operator="In", values=("on",)),),
            fields=(NodeSelectorRequirement(key="metadata.name", operator="In", values=("n",)),),
        ),
    )


def test_tolerations_selector_gates_and_overhead_are_read() -> None:
    spec = {
        "tolerations": [{"key": "k", "operator": "Exists", "tolerationSeconds": 300}],
        "nodeSelector": {"b": "2", "a": "1"},
        "schedulingGates": [{"name": "wait"}],
        "overhead": {"cpu": "1"},
        "schedulerName": "hami-scheduler",
        "priority": 7,
    }

    parsed = pod(spec).spec

    assert parsed.tolerations == (Toleration(key="k", operator="Exists"),)
    assert parsed.node_selector == (("a", "1"), ("b", "2"))
    assert parsed.scheduling_gates == ("wait",)
    assert parsed.overhead == CPU_1
    assert (parsed.scheduler_name, parsed.priority) == ("hami-scheduler", 7)


def test_equal_specs_are_shared_despite_per_pod_fields() -> None:
    cache = DecodeCache()
    spec = {"containers": [container(resources={"requests": {"cpu": "1"}})]}

    first = pod({**spec, "nodeName": "n1", "volumes": [{"name": "token-1"}]}, cache=cache)
    second = pod({**spec, "nodeName": "n2", "volumes": [{"name": "token-2"}]}, cache=cache)

    assert first.spec is second.spec
    assert (first.node_name, second.node_name) == ("n1", "n2")


def test_specs_that_are_equal_but_written_differently_are_one_object() -> None:
    cache = DecodeCache()

    first = pod({"nodeSelector": {"a": "1", "b": "2"}}, cache=cache)
    second = pod({"nodeSelector": {"b": "2", "a": "1"}}, cache=cache)

    assert first.spec is second.spec


def test_null_fields_count_as_absent() -> None:
    spec = {
        "nodeSelector": None,
        "affinity": None,
        "hostNetwork": None,
        "containers": [
            container(ports=None, resources={"limits": None, "requests": {"cpu": None}})
        ],
        "tolerations": [{"key": "k", "value": None, "operator": "Exists"}],
    }

    parsed = pod(spec).spec

    assert parsed.tolerations == (Toleration(key="k", operator="Exists"),)
    assert parsed.containers[0].requests == ()


def test_a_malformed_quantity_is_named_with_its_path() -> None:
    resources = {"limits": {"memory": "1Gi", "cpu": "100x"}}

    error = error_of({"containers": [container(), container(resources=resources)]})

    assert error.field == 'spec.containers[1].resources.limits["cpu"]'
    assert error.reason == '"100x" is not a quantity; use a value such as 500m or 16Gi.'


def test_a_quantity_of_the_wrong_type_is_named_with_its_path() -> None:
    resources = {"limits": {"memory": "1Gi", "cpu": ["1"]}}

    error = error_of({"containers": [container(resources=resources)]})

    assert error.field == 'spec.containers[0].resources.limits["cpu"]'
    assert error.reason == "expected a number or a string, got a list; correct it."


def test_a_number_beyond_all_bounds_is_named() -> None:
    with pytest.raises(MalformedObjectError) as caught:
        decode_pod(b'{"metadata":{"name":"p"},"spec":{"overhead":{"cpu":1e400}}}', DecodeCache())

    assert caught.value.field.startswith("spec.overhead")
    assert caught.value.reason == "number out of range; correct it."


def test_number_for_a_string_field_suggests_quotes() -> None:
    error = error_of({"nodeName": 5})

    assert error.field == "spec.nodeName"
    assert error.reason == "expected a string, got an integer; put it in quotes."


def test_a_missing_field_is_named() -> None:
    required = {"nodeSelectorTerms": [{"matchExpressions": [{"operator": "In"}]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}

    error = error_of({"affinity": affinity})

    assert error.field.endswith(".nodeSelectorTerms[0].matchExpressions[0].key")
    assert error.reason == "required field is missing; add it."


def test_a_status_that_repeats_the_spec_is_no_resize() -> None:
    report = {
        "name": "main", "allocatedResources": {"cpu": "1"}, "resources": {"requests": {"cpu": "1"}},
    }  # fmt: skip

    assert resized(containerStatuses=[report]) is None


def test_a_status_that_differs_is_a_resize() -> None:
    report = {
        "name": "main", "allocatedResources": {"cpu": "2"}, "resources": {"requests": {"cpu": "1"}},
    }  # fmt: skip

    assert resized(containerStatuses=[report]) == PodResize(
        containers=(ContainerResize(name="main", allocated=CPU_2, actuated=CPU_1),)
    )


def test_a_status_without_requests_reports_nothing_actuated() -> None:
    report = {"name": "main", "allocatedResources": {"cpu": "2"}, "resources": {}}

    assert resized(containerStatuses=[report]) == PodResize(
        containers=(ContainerResize(name="main", allocated=CPU_2),)
    )


def test_a_status_with_empty_requests_reports_none_of_them() -> None:
    resize = resized(containerStatuses=[{"name": "main", "resources": {"requests": {}}}])

    assert resize == PodResize(containers=(ContainerResize(name="main", actuated=()),))


def test_the_pod_level_status_is_read() -> None:
    resize = resized(allocatedResources={"cpu": "2"}, resources={"requests": {"cpu": "1"}})

    assert resize == PodResize(allocated=CPU_2, actuated=CPU_1)


def test_an_infeasible_resize_counts_even_where_the_status_repeats_the_spec() -> None:
    condition = {"type": "PodResizePending", "status": "True", "reason": "Infeasible"}
    report = {"name": "main", "allocatedResources": {"cpu": "1"}}

    resize = resized(conditions=[condition], containerStatuses=[report])

    assert resize == PodResize(
        containers=(ContainerResize(name="main", allocated=CPU_1),), is_infeasible=True
    )


def test_a_deferred_resize_is_not_infeasible() -> None:
    condition = {"type": "PodResizePending", "status": "True", "reason": "Deferred"}

    assert resized(conditions=[condition]) is None


def spread(**overrides: Any) -> dict[str, Any]:
    constraint = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    return {"topologySpreadConstraints": [constraint | overrides]}


REQUIRED = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "z"}]}
PREFERRED = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1}]}


@pytest.mark.parametrize(
    ("spec", "fields"),
    [
        ({}, ()),
        (spread(), ()),
        (spread(whenUnsatisfiable="ScheduleAnyway"), ("topologySpreadConstraints.preferred",)),
        ({"affinity": {"podAffinity": REQUIRED, "podAntiAffinity": REQUIRED}}, ()),
        ({"affinity": {"podAffinity": PREFERRED}}, ("affinity.preferred",)),
        ({"affinity": {"nodeAffinity": PREFERRED}}, ("affinity.preferred",)),
        ({"volumes": [{"persistentVolumeClaim": {}}]}, ("volumes.persistentVolumeClaim",)),
        ({"volumes": [{"persistentVolumeClaim": {"claimName": "c"}}, {"ephemeral": {}}]}, ()),
        ({"volumes": [{"emptyDir": {}}, {"projected": {}}]}, ()),
        ({"volumes": [{"csi": {"driver": "d"}}, {"rbd": {}}, {"iscsi": {}}]}, ()),
        ({"volumes": [{"azureDisk": {"diskName": "d"}}]}, ("volumes.disk",)),
        ({"volumes": [{"gcePersistentDisk": {"pdName": "d"}}]}, ("volumes.disk",)),
        ({"volumes": [{"awsElasticBlockStore": {"volumeID": "d"}}]}, ("volumes.disk",)),
    ],
)
def test_fields_of_other_rules_are_named(spec: dict[str, Any], fields: tuple[str, ...]) -> None:
    assert pod(spec).spec.fields == fields


def test_volumes_relevant_to_scheduling_are_kept_in_order() -> None:
    volumes = [
        {"name": "kube-api-access-abcde", "projected": {}},
        {"name": "data", "persistentVolumeClaim": {"claimName": "data-0"}},
        {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {}}},
        {"name": "aws", "awsElasticBlockStore": {"volumeID": "vol-1"}},
        {"name": "rbd", "rbd": {"monitors": ["m"], "image": "i", "pool": "p", "readOnly": True}},
    ]

    decoded = pod({"volumes": volumes}).spec.volumes

    assert decoded == (
        ClaimVolume("data-0"),
        EphemeralVolume("scratch"),
        DiskVolume(kind=DiskKind.AWS, name="vol-1"),
        DiskVolume(kind=DiskKind.RBD, name="i", pool="p", monitors=("m",), is_read_only=True),
    )


def test_volumes_irrelevant_to_scheduling_do_not_prevent_spec_sharing() -> None:
    cache = DecodeCache()

    first, second = (
        pod({"volumes": [{"name": f"kube-api-access-{suffix}", "projected": {}}]}, cache=cache)
        for suffix in ("abcde", "fghij")
    )

    assert first.spec is second.spec


@pytest.mark.parametrize(
    ("spec", "features"),
    [
        ({}, ()),
        ({"hostNetwork": True, "hostUsers": False}, ("UserNamespacesHostNetworkSupport",)),
        ({"hostNetwork": True}, ()),
        ({"hostUsers": False}, ()),
        (
            {
                "initContainers": [
                    container(restartPolicyRules=[{"action": "RestartAllContainers"}])
                ]
            },
            ("RestartAllContainersOnContainerExits",),
        ),
        ({"containers": [container(restartPolicyRules=[{"action": "Restart"}])]}, ()),
    ],
)
def test_required_node_features_are_inferred(
    spec: dict[str, Any], features: tuple[str, ...]
) -> None:
    assert pod(spec).spec.required_features == features


def test_spread_constraints_are_decoded_with_defaults() -> None:
    spec = {
        "topologySpreadConstraints": [
            {"maxSkew": 2, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"},
            {
                "maxSkew": 1,
                "topologyKey": "rack",
                "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": {"app": "a"}},
                "minDomains": 3,
                "nodeAffinityPolicy": "Ignore",
                "nodeTaintsPolicy": "Honor",
                "matchLabelKeys": ["ver"],
            },
        ]
    }

    hard, soft = pod(spec).spec.neighbours.spread

    assert hard == SpreadConstraint(max_skew=2, topology_key="zone")
    assert soft == SpreadConstraint(
        max_skew=1,
        topology_key="rack",
        is_hard=False,
        selector=label_selector({"app": "a"}),
        domains_min=3,
        honors_affinity=False,
        honors_taints=True,
        match_label_keys=("ver",),
    )


@pytest.mark.parametrize(
    ("overrides", "field", "reason"),
    [
        ({"maxSkew": 0}, "maxSkew", "0 is not allowed; use a positive integer."),
        (
            {"whenUnsatisfiable": "Never"},
            "whenUnsatisfiable",
            "'Never' is not allowed; use DoNotSchedule or ScheduleAnyway.",
        ),
        (
            {"topologyKey": ""},
            "topologyKey",
            "must not be empty; specify the node label that defines the topology domains.",
        ),
    ],
)
def test_invalid_spread_constraint_is_malformed(
    overrides: dict[str, Any], field: str, reason: str
) -> None:
    error = error_of(spread(**overrides))

    assert error.field == f"spec.topologySpreadConstraints[0].{field}"
    assert error.reason == reason


def test_an_affinity_term_without_a_domain_is_malformed() -> None:
    terms = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "z"}, {}]}

    error = error_of({"affinity": {"podAntiAffinity": terms}})

    assert error.field == (
        "spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[1].topologyKey"
    )


def test_affinity_terms_are_decoded_without_merging_label_keys() -> None:
    term = {
        "topologyKey": "zone",
        "labelSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]},
        "namespaces": ["b", "a"],
        "namespaceSelector": {},
        "mismatchLabelKeys": ["ver"],
    }
    spec = {
        "affinity": {
            "podAffinity": {
                "preferredDuringSchedulingIgnoredDuringExecution": [
                    {"weight": 1, "podAffinityTerm": {"topologyKey": "rack", "labelSelector": None}}
                ]
            },
            "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]},
        }
    }

    constraints = pod(spec, metadata={"labels": {"ver": "1"}}).spec.neighbours

    expression = LabelSelectorRequirement(key="app", operator="Exists")
    assert constraints == InterPodConstraints(
        anti_affinity=(
            AffinityTerm(
                topology_key="zone",
                selector=label_selector({}, [expression]),
                namespaces=("a", "b"),
                namespace_selector=label_selector({}),
                mismatch_label_keys=("ver",),
            ),
        ),
        preferred_affinity=(AffinityTerm(topology_key="rack"),),
    )


def test_pods_without_inter_pod_constraints_share_one_record() -> None:
    assert pod({"affinity": {}}).spec.neighbours is NO_INTER_POD_CONSTRAINTS


RICH = {
    "containers": [container(resources={"limits": {"cpu": "1"}}, ports=[{"containerPort": 80}])],
    "hostNetwork": True,
}
PUBLISHED = json.loads(Path(api_fields.__file__).with_suffix(".json").read_text())["types"]


def example_of(kind):
    """Return a value of a type of Kubernetes' schema, with all its fields set."""
    if kind.startswith("[]"):
        return [example_of(kind[2:])]
    if kind.startswith("{}"):
        return {"cpu": example_of(kind[2:])}
    if kind in PUBLISHED:
        return {name: example_of(field) for name, field in PUBLISHED[kind].items()}
    return {"integer": 1, "boolean": True}.get(kind, "1")


def spec_or_error(spec, cache):
    try:
        return pod(spec, cache=cache).spec
    except MalformedObjectError as error:
        return str(error)


def test_no_field_of_a_pod_gets_the_cached_spec_of_a_pod_without_it():
    cache, (main,) = DecodeCache(), RICH["containers"]
    variants = [RICH | {name: value} for name, value in example_of("core.v1.PodSpec").items()]
    for name, value in example_of("core.v1.Container").items():
        variants.append(RICH | {"containers": [main | {name: value}]})
    for name, value in example_of("core.v1.Volume").items():
        variants.append(RICH | {"volumes": [{name: value}]})

    cached = [spec_or_error(spec, cache) for spec in (RICH, *variants)]

    assert cached == [spec_or_error(spec, DecodeCache()) for spec in (RICH, *variants)]
    assert len(set(cached)) > 20


def test_only_the_fields_of_kubernetes_that_are_not_modelled_are_unknown():
    spec = example_of("core.v1.PodSpec")
    spec["topologySpreadConstraints"][0] |= {
        "whenUnsatisfiable": "DoNotSchedule",
        "nodeAffinityPolicy": "Honor",
        "nodeTaintsPolicy": "Honor",
    }
    del spec["initContainers"]

    assert set(pod(spec).spec.unknown_fields) == {
        "podNetwork",
        "containers[0].hostCgroupNamespace",
        "resourceClaims[0].source",
    }


def test_unknown_field_is_named_and_the_rest_of_its_pod_is_read():
    tolerations = [{"key": "gpu", "operator": "Exists", "expression": "true"}]
    known = pod(RICH | {"tolerations": [{"key": "gpu", "operator": "Exists"}]}).spec

    spec = pod(RICH | {"novelty": 1, "unset": None, "tolerations": tolerations}).spec

    assert spec == replace(known, unknown_fields=("novelty", "tolerations[0].expression"))
