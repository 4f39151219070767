"""Input errors name the file, object, field and remedy.

An invalid API object is reported and skipped; an invalid Springtide document or configuration is
fatal.
"""

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.builders.manifests import (
    REQUIRED,
    Json,
    api_object,
    arguments,
    claim,
    groups,
    node,
    pod,
    pod_with_affinity,
    pod_with_claim_template,
    pod_with_node_affinity,
    pod_with_volume,
    scheduler_config,
    spread,
    storage_class,
    volume,
    with_invalid_selector,
)

Captured = pytest.CaptureFixture[str]

TERMS = f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms[0].matchExpressions[0]"
POD_AFFINITY = f"spec.affinity.podAffinity.{REQUIRED}[0]"
SPREAD = "spec.topologySpreadConstraints[0]"
POD, CLAIM, VOLUME = "Pod/shop/p", "PersistentVolumeClaim/shop/data", "PersistentVolume/pv"
SKIPPED = "The object is skipped."
INCOMPLETE = re.compile(
    "the input (has volume claims, but )?(has )?no .* object|because objects are missing"
)
NO_QUANTITY = "is not a quantity; use a value such as 500m or 16Gi"


def run_plan(documents: Sequence[Json], folder: Path, capsys: Captured) -> tuple[int, list[str]]:
    """Plan these documents, one per file, and return the exit code and output."""
    for index, document in enumerate(documents):
        (folder / f"{index}.json").write_text(json.dumps(document))
    code = run(["plan", str(folder), "--warnings"])
    return code, capsys.readouterr().err.splitlines()


LATE, OTHER = storage_class(), claim() | {"metadata": {"name": "other", "namespace": "shop"}}

CHAINS: Mapping[str, tuple[Sequence[Json], str]] = {
    "requested": (
        [claim(resources={"requests": {"storage": "5Gb"}}), LATE],
        f'{CLAIM}, spec.resources.requests["storage"]: "5Gb" {NO_QUANTITY}. {SKIPPED}',
    ),
    "modes": (
        [claim(accessModes="ReadWriteOnce"), LATE],
        f"{CLAIM}, spec.accessModes: expected a list, got a string; correct it. {SKIPPED}",
    ),
    "class name": (
        [claim(storageClassName=5), LATE],
        (
            f"{CLAIM}, spec.storageClassName: expected a string, got an integer; put it in "
            f"quotes. {SKIPPED}"
        ),
    ),
    "selector": (
        [claim(selector={"matchExpressions": [{"key": "a", "operator": "in"}]}), LATE],
        (
            f'{CLAIM}, spec.selector: "in" is not a valid label selector operator. The API server '
            "would reject this; correct it."
        ),
    ),
    "no claim": (
        [OTHER, LATE, pod_with_volume()],
        (
            f"{POD}, spec.volumes: there is no PersistentVolumeClaim 'shop/data' in the input; add it, "
            "or correct the name."
        ),
    ),
    "no volume": (
        [claim(is_bound=True, volumeName="gone"), volume(), LATE, pod_with_volume()],
        (
            f"{CLAIM}, spec.volumeName: there is no PersistentVolume 'gone' in the input; add it, or "
            "correct the name."
        ),
    ),
    "no class": (
        [claim(storageClassName="slow"), LATE, pod_with_volume()],
        (
            f"{CLAIM}, spec.storageClassName: there is no StorageClass 'slow' in the input; add it, or "
            "correct the name."
        ),
    ),
    "mode of the class": (
        [storage_class(volumeBindingMode="Late")],
        (
            "StorageClass/fast, volumeBindingMode: 'Late' is not allowed; use Immediate or "
            "WaitForFirstConsumer."
        ),
    ),
    "no mode of the class": (
        [storage_class(volumeBindingMode=None)],
        (
            "StorageClass/fast, volumeBindingMode: it is missing; use Immediate or "
            "WaitForFirstConsumer."
        ),
    ),
    "capacity": (
        [volume(capacity={"storage": "ten"})],
        f'{VOLUME}, spec.capacity["storage"]: "ten" {NO_QUANTITY}. {SKIPPED}',
    ),
    "reach": (
        [
            volume(
                nodeAffinity={
                    "required": {
                        "nodeSelectorTerms": [
                            {"matchExpressions": [{"key": "zone", "operator": "Inn"}]}
                        ]
                    }
                }
            )
        ],
        (
            f"{VOLUME}, "
            "spec.nodeAffinity.required.nodeSelectorTerms[0].matchExpressions[0].operator: "
            'Unsupported value: "Inn": supported values: "In", "NotIn", "Exists", "DoesNotExist", '
            '"Gt", "Lt". It matches no node; correct it.'
        ),
    ),
    "room": (
        [
            api_object("CSIStorageCapacity", "c", version="storage.k8s.io/v1", namespace="shop")
            | {"storageClassName": "fast", "capacity": "much"}
        ],
        f'CSIStorageCapacity/shop/c, capacity: "much" {NO_QUANTITY}. {SKIPPED}',
    ),
    "storage capacity": (
        [
            api_object("CSIStorageCapacity", "c", version="storage.k8s.io/v1", namespace="shop")
            | {
                "storageClassName": "fast",
                "nodeTopology": {"matchExpressions": [{"key": "zone", "operator": "Is"}]},
            }
        ],
        (
            'CSIStorageCapacity/shop/c, nodeTopology: "Is" is not a valid label selector operator. '
            "The API server would reject this; correct it."
        ),
    ),
    "drivers": (
        [
            api_object("CSINode", "n1", version="storage.k8s.io/v1")
            | {"spec": {"drivers": [{"name": "d", "allocatable": {"count": "ten"}}]}}
        ],
        (
            "CSINode/n1, spec.drivers[0].allocatable.count: expected an integer, got a "
            f"string; correct it. {SKIPPED}"
        ),
    ),
}
SELECTORS: Mapping[str, tuple[Sequence[Json], str]] = {
    "node selector": (
        [pod(nodeSelector={"zone": 5})],
        (
            f'{POD}, spec.nodeSelector["zone"]: expected a string, got an integer; put it in '
            f"quotes. {SKIPPED}"
        ),
    ),
    "node affinity operator": (
        [pod_with_node_affinity({"key": "zone", "operator": "in", "values": ["a"]})],
        (
            f'{POD}, {TERMS}.operator: Unsupported value: "in": supported values: "In", "NotIn", '
            '"Exists", "DoesNotExist", "Gt", "Lt". It matches no node; correct it.'
        ),
    ),
    "node affinity values": (
        [pod_with_node_affinity({"key": "zone", "operator": "In"})],
        (
            f"{POD}, {TERMS}.values: Invalid value: []: for 'in', 'notin' operators, values set "
            "can't be empty. It matches no node; correct it."
        ),
    ),
    "pod affinity operator": (
        [pod_with_affinity({"matchExpressions": [{"key": "app", "operator": "Is"}]})],
        (
            f'{POD}, {POD_AFFINITY}.labelSelector: "Is" is not a valid label selector operator. The API '
            "server would reject this; correct it."
        ),
    ),
    "pod affinity key": (
        [pod_with_affinity({}, key="")],
        (
            f"{POD}, {POD_AFFINITY}.topologyKey: must not be empty; specify the node label that defines the topology domains."
            f" {SKIPPED}"
        ),
    ),
    "spread selector": (
        [spread(labelSelector={"matchExpressions": [{"key": "app", "operator": "Is"}]})],
        (
            f'{POD}, {SPREAD}.labelSelector: "Is" is not a valid label selector operator. The API '
            "server would reject this; correct it."
        ),
    ),
    "spread skew": (
        [spread(maxSkew=0)],
        f"{POD}, {SPREAD}.maxSkew: 0 is not allowed; use a positive integer. {SKIPPED}",
    ),
    "spread domains": (
        [spread(minDomains=0)],
        f"{POD}, {SPREAD}.minDomains: 0 is not allowed; use a positive integer. {SKIPPED}",
    ),
    "spread policy": (
        [spread(nodeTaintsPolicy="Maybe")],
        f"{POD}, {SPREAD}.nodeTaintsPolicy: 'Maybe' is not allowed; use Honor or Ignore. {SKIPPED}",
    ),
    "toleration": (
        [pod(tolerations=[{"key": "a", "operator": "Equals"}])],
        (
            f"{POD}, spec.tolerations[0].operator: 'Equals' is not one of Equal, Exists, Lt, Gt. "
            "The API server would reject this; correct it."
        ),
    ),
    "daemon set": (
        [
            api_object("DaemonSet", "d", version="apps/v1", namespace="shop")
            | {"spec": {"template": {"spec": {"nodeSelector": {"a": "not valid!"}}}}}
        ],
        (
            'DaemonSet/shop/d, spec.template.spec.nodeSelector["a"]: values[0][a]: Invalid value: "not '
            'valid!": '
        ),
    ),
}
QUANTITIES: Mapping[str, tuple[Sequence[Json], str]] = {
    "words": (
        [pod(requests={"cpu": "1 core"})],
        f'{POD}, spec.containers[0].resources.requests["cpu"]: "1 core" {NO_QUANTITY}. {SKIPPED}',
    ),
    "empty": (
        [pod(requests={"cpu": ""})],
        f'{POD}, spec.containers[0].resources.requests["cpu"]: "" {NO_QUANTITY}. {SKIPPED}',
    ),
    "beyond all bounds": (
        [pod(requests={"cpu": "1e99999"})],
        f'{POD}, spec.containers[0].resources.requests["cpu"]: "1e99999" {NO_QUANTITY}. {SKIPPED}',
    ),
    "below zero": (
        [pod(requests={"cpu": "-1"})],
        (
            f'{POD}, spec.containers[0].resources.requests["cpu"]: -1 is negative. The API server '
            "would reject this; correct it."
        ),
    ),
    "list": (
        [pod(requests={"cpu": ["1"]})],
        (
            f'{POD}, spec.containers[0].resources.requests["cpu"]: expected a number or a string, '
            f"got a list; correct it. {SKIPPED}"
        ),
    ),
    "overhead": (
        [pod(overhead={"cpu": "x"})],
        f'{POD}, spec.overhead["cpu"]: "x" {NO_QUANTITY}. {SKIPPED}',
    ),
    "node": (
        [node(memory="8GB")],
        f'Node/n1, status.allocatable["memory"]: "8GB" {NO_QUANTITY}. {SKIPPED}',
    ),
}
REJECTS = "kube-scheduler would reject this"
CONFIGURATIONS: Mapping[str, tuple[Json, str]] = {
    "group field": (
        groups(maxsize=4),
        'groups[0].maxsize: unknown field; did you mean "maxSize"?',
    ),
    "group quantity": (
        groups(template={"capacity": {"cpu": "4 cores"}}),
        f'groups[0].template.capacity["cpu"]: "4 cores" {NO_QUANTITY}.',
    ),
    "group selector": (
        groups(nodeSelector={"matchExpressions": [{"key": "zone", "operator": "Is"}]}),
        'groups[0].nodeSelector: "Is" is not a valid label selector operator; correct the selector.',
    ),
    "group size": (
        groups(maxSize=-1),
        "groups[0].maxSize: -1 is negative; use 0 or more.",
    ),
    "scheduler field": (
        scheduler_config(profilez=[]),
        f'profilez: {REJECTS}: strict decoding error: unknown field "profilez"',
    ),
    "scheduler type": (
        scheduler_config(profiles={}),
        (
            f"profiles: {REJECTS}: json: cannot unmarshal object into Go struct field "
            "KubeSchedulerConfiguration.profiles of type []v1.KubeSchedulerProfile"
        ),
    ),
    "scheduler arguments": (
        arguments("NodeResourcesFit", ignoredResources="x"),
        (
            f"profiles[0].pluginConfig[0].args.ignoredResources: {REJECTS}: decoding "
            ".profiles[0].pluginConfig[0]: decoding args for plugin NodeResourcesFit: json: cannot "
            "unmarshal string into Go struct field NodeResourcesFitArgs.ignoredResources of type "
            "[]string"
        ),
    ),
    "scheduler constraints": (
        arguments(
            "PodTopologySpread",
            defaultingType="List",
            defaultConstraints=[
                {"maxSkew": 0, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
            ],
        ),
        (
            f"profiles[0].pluginConfig[0].args.defaultConstraints[0].maxSkew: {REJECTS}: Invalid value: "
            "0: not in valid range (0, inf)"
        ),
    ),
    "scheduler plugin": (
        scheduler_config(profiles=[{"plugins": {"filter": {"enabled": [{"name": "Nope"}]}}}]),
        (
            "profiles[0].plugins.filter.enabled[0]: kube-scheduler would fail to start: "
            "initializing profiles: creating profile for scheduler name default-scheduler: "
            'FilterPlugin "Nope" does not exist'
        ),
    ),
    "scheduler extender": (
        scheduler_config(extenders=[{"urlPrefix": "x", "managedResources": [{"name": "gpu"}]}]),
        (
            f"extenders[0].managedResources[0].name: {REJECTS}: Invalid value: "
            '"gpu": is an invalid extended resource name'
        ),
    ),
    "devices": (
        {"nvidia": {"resourceCountName": 5}},
        "nvidia.resourceCountName: expected `str`, got `int`. Correct the value.",
    ),
}


DEVICES: Mapping[str, tuple[Sequence[Json], str]] = {
    "template": (
        [with_invalid_selector("ResourceClaimTemplate"), pod_with_claim_template()],
        (
            "ResourceClaimTemplate/shop/gpu, spec.spec.devices.requests[0].exactly.selectors[0].cel."
            "expression: line 1, column 20: "
        ),
    ),
    "alternative": (
        [
            with_invalid_selector("ResourceClaimTemplate", form="firstAvailable"),
            pod_with_claim_template(),
        ],
        (
            "ResourceClaimTemplate/shop/gpu, spec.spec.devices.requests[0].firstAvailable[0].selectors"
            "[0].cel.expression: line 1, column 20: "
        ),
    ),
    "class": (
        [with_invalid_selector("DeviceClass"), pod_with_claim_template()],
        "DeviceClass/gpu, spec.selectors[0].cel.expression: line 1, column 20: ",
    ),
    "mode": (
        [
            with_invalid_selector("ResourceClaimTemplate", allocationMode="Some"),
            pod_with_claim_template(),
        ],
        (
            "ResourceClaimTemplate/shop/gpu, spec.spec.devices.requests[0].exactly.allocationMode: "
            f'"Some" is not allowed; use ExactCount or All. {SKIPPED}'
        ),
    ),
}


def in_gang(**metadata: object) -> Json:
    manifest = pod()
    return manifest | {"metadata": {**manifest["metadata"], **metadata}}


def pod_group(version: str, spec: Json) -> Json:
    return api_object("PodGroup", "train", version=version, namespace="shop") | {"spec": spec}


GANGS: Mapping[str, tuple[Sequence[Json], str]] = {
    "minimum": (
        [pod_group("scheduling.x-k8s.io/v1alpha1", {"minMember": -1})],
        (f"PodGroup/shop/train, spec.minMember: must be at least 0, got -1. {SKIPPED}"),
    ),
    "policy": (
        [pod_group("scheduling.k8s.io/v1beta1", {"schedulingPolicy": {}})],
        f"PodGroup/shop/train, spec.schedulingPolicy: set exactly one of basic and gang. {SKIPPED}",
    ),
    "annotation": (
        [
            in_gang(
                annotations={"springtide.io/gang": "train", "springtide.io/gang-min-size": "all"}
            )
        ],
        f"{POD}: the minimum of the gang shop/train is unknown, because a pod sets ",
    ),
}


@pytest.mark.parametrize(
    ("documents", "expected"),
    [
        pytest.param(*row, id=f"{table}: {name}")
        for table, rows in (
            ("chain", CHAINS),
            ("selector", SELECTORS),
            ("quantity", QUANTITIES),
            ("devices", DEVICES),
            ("gangs", GANGS),
        )
        for name, row in rows.items()
    ],
)
def test_invalid_object_is_reported_with_its_file_and_field(
    documents: Sequence[Json], expected: str, tmp_path: Path, capsys: Captured
) -> None:
    code, lines = run_plan([*documents, node() | {"metadata": {"name": "n2"}}], tmp_path, capsys)

    assert code in {0, 1}
    (line,) = [text for text in lines if not INCOMPLETE.search(text)]
    file, _, rest = line.partition(".json: ")
    assert file.startswith(f"Warning: {tmp_path}")
    assert rest.startswith(expected)


@pytest.mark.parametrize(
    ("document", "expected"),
    [pytest.param(*row, id=name) for name, row in CONFIGURATIONS.items()],
)
def test_invalid_configuration_is_fatal_and_names_its_field(
    document: Json, expected: str, tmp_path: Path, capsys: Captured
) -> None:
    code, lines = run_plan([document, node(), pod()], tmp_path, capsys)

    assert code == 2
    assert lines == [f"Error: {tmp_path / '0.json'}: {expected}"]


def test_problem_shared_by_equal_pods_is_reported_once(tmp_path: Path, capsys: Captured) -> None:
    tolerations = [{"key": "a", "operator": "Equals"}]

    _, lines = run_plan(
        [node(), *(pod(name, tolerations=tolerations) for name in "pqr")], tmp_path, capsys
    )

    (line,) = lines
    assert line.endswith(
        "The API server would reject this; correct it. This also affects 2 other pods."
    )
