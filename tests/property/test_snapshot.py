"""Snapshots give the same plan as their source, and anonymized ones leak no names."""

import gzip
import io
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.apps.plan.run import PlanRequest
from springtide.apps.plan.run import run as planned
from springtide.apps.snapshot import SnapshotOptions, run
from springtide.edge import files
from springtide.wire import catalog
from springtide.wire.documents import decode
from springtide.wire.snapshot import Pseudonyms, anonymize_objects, redact_object
from springtide.wire.snapshot.words import is_value
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock
from tests.support.snapshot_selection import selected_objects

ROOT = Path(__file__).resolve().parents[2]
EXAMPLES = sorted({path.parent for path in (ROOT / "examples").rglob("groups.yaml")})
DUMP = ROOT / "tests" / "recorded" / "cluster-dump"
GROUPS = [
    {
        "name": f"pool-{name}",
        "nodeSelector": {"matchLabels": {"example.com/node-group": name}},
        "maxSize": 20,
    }
    for name in ("a100-80g", "a100-40g", "l4", "t4")
]
KEY = b"a key"
# Labels whose values are device models or capacity types, which are public.
PUBLIC_LABELS = {"accelerator", "nvidia.com/gpu.product", "eks.amazonaws.com/capacityType"}
# Of a report: where objects were read, and what was read of them.
FILES_ONLY = {"problems", "input"}


def example(folder: Path) -> list[InputSource]:
    return files.read([str(folder)], stdin=io.BytesIO())


def dump(moment: str) -> list[InputSource]:
    paths = [
        DUMP / f"{moment}.json.gz",
        DUMP / f"{moment}-scheduler-configuration.yaml",
        DUMP / "hami-device-config.yaml",
    ]
    document = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": GROUPS}
    groups = InputSource("groups", json.dumps(document).encode())
    return [*files.read([str(path) for path in paths], stdin=io.BytesIO()), groups]


API = "resource.k8s.io/v1"
DRIVER = "gpu.acme.com"


def claim_template(model: str) -> dict[str, Any]:
    """Return a template of claims for two cards of one board: of this model, or else large ones."""
    by_model = f'device.attributes["{DRIVER}"].model == "{model}"'
    large = f'device.capacity["{DRIVER}"].memory.compareTo(quantity("40Gi")) >= 0'
    texts = {"own": by_model} if model != "any" else {"own": by_model, "large": large}
    alternatives = [
        {"name": name, "deviceClassName": "gpu", "count": 2,
         "selectors": [{"cel": {"expression": text}}]}
        for name, text in texts.items()
    ]  # fmt: skip
    devices = {
        "requests": [{"name": "cards", "firstAvailable": alternatives}],
        "constraints": [{"requests": ["cards"], "matchAttribute": "boards.acme.com/board"}],
    }
    metadata = {"name": f"two-{model}", "namespace": "team"}
    return {
        "apiVersion": API,
        "kind": "ResourceClaimTemplate",
        "metadata": metadata,
        "spec": {"spec": {"devices": devices}},
    }


def claims() -> list[InputSource]:
    """Return a cluster whose pods claim devices of two nodes, which suffice for some of them."""
    node: dict[str, Any] = {
        "apiVersion": "v1",
        "kind": "Node",
        "status": {"allocatable": {"pods": "9"}},
    }
    objects = [
        {"apiVersion": API, "kind": "DeviceClass", "metadata": {"name": "gpu"},
         "spec": {"selectors": [{"cel": {"expression": f'device.driver == "{DRIVER}"'}}]}},
        *(claim_template(model) for model in ("small", "big", "any")),
    ]  # fmt: skip
    for name, model, memory in (("rack-1", "small", "20Gi"), ("rack-2", "big", "80Gi")):
        cards = [
            {"name": f"card-{index}",
             "attributes": {"model": {"string": model},
                            "boards.acme.com/board": {"int": index // 2}},
             "capacity": {"memory": {"value": memory}}}
            for index in range(4)
        ]  # fmt: skip
        pool = {"name": name, "generation": 1, "resourceSliceCount": 1}
        spec = {"driver": DRIVER, "pool": pool, "nodeName": name, "devices": cards}
        objects += [
            {**node, "metadata": {"name": name}},
            {"apiVersion": API, "kind": "ResourceSlice", "metadata": {"name": name}, "spec": spec},
        ]
    for index, model in enumerate(["small", "big", "any", "any"]):
        source = {"name": "cards", "resourceClaimTemplateName": f"two-{model}"}
        objects.append(
            {"apiVersion": "v1", "kind": "Pod",
             "metadata": {"name": f"train-{index}", "namespace": "team", "uid": f"u-{index}"},
             "spec": {"containers": [{"name": "main"}], "resourceClaims": [source]}}
        )  # fmt: skip
    document = {"apiVersion": "v1", "kind": "List", "items": objects}
    return [InputSource("claims", json.dumps(document).encode())]


def gangs() -> list[InputSource]:
    """Return a cluster with room for one of two gangs, each with its tasks and their minimums."""
    amounts = {"cpu": "4", "pods": "9"}
    objects: list[dict[str, Any]] = [
        {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "rack-1"},
         "status": {"allocatable": amounts}}
    ]  # fmt: skip
    for gang, size in (("first-run", 2), ("second-run", 3)):
        tasks = {"master-task": 1, "worker-task": size}
        objects.append(
            {"apiVersion": "scheduling.volcano.sh/v1beta1", "kind": "PodGroup",
             "metadata": {"name": gang, "namespace": "team"},
             "spec": {"minMember": size + 1, "minTaskMember": tasks}}
        )  # fmt: skip
        for task, count in tasks.items():
            for index in range(count):
                name = f"{gang}-{task}-{index}"
                annotations = {"scheduling.k8s.io/group-name": gang, "volcano.sh/task-spec": task}
                main = {"name": "main", "resources": {"requests": {"cpu": "1"}}}
                objects.append(
                    {"apiVersion": "v1", "kind": "Pod",
                     "metadata": {"name": name, "namespace": "team", "uid": name,
                                  "annotations": annotations},
                     "spec": {"containers": [main]}}
                )  # fmt: skip
    document = {"apiVersion": "v1", "kind": "List", "items": objects}
    return [InputSource("gangs", json.dumps(document).encode())]


INPUTS = {
    "claims": claims(),
    "gangs": gangs(),
    **{str(folder.relative_to(ROOT / "examples")): example(folder) for folder in EXAMPLES},
    "before": dump("before"),
    "after": dump("after"),
}


def report(sources: Sequence[InputSource]) -> dict[str, Any]:
    """Return the plan as JSON data."""
    plan = planned(decode(sources), PlanRequest(), clock=FixedClock(), rng=FirstRng())
    fields = msgspec.to_builtins(plan)
    assert isinstance(fields, dict)
    return {key: value for key, value in fields.items() if key not in FILES_ONLY}


def anonymized(sources: Sequence[InputSource]) -> tuple[bytes, Pseudonyms]:
    names = Pseudonyms(KEY, keeps_order=True)
    objects = anonymize_objects([redact_object(obj) for obj in selected_objects(sources)], names)
    document = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
    return msgspec.json.encode(document), names


def comparable(plan: Any) -> str:
    """Return a plan as text, without what anonymizing hides: controllers' messages and the region."""
    text = msgspec.json.format(msgspec.json.encode(plan)).decode()
    text = re.sub(r" \(the nodes are in \S+, where they may differ\)", "", text)
    return re.sub(r' reports: \\".*?\\"', " reports", text)


def renamed(value: Any, names: Pseudonyms) -> Any:
    """Return a report with every old name replaced by the new one."""
    if isinstance(value, dict):
        return {
            renamed(key, names) if "/" in key else key: renamed(item, names)
            for key, item in value.items()
        }
    if isinstance(value, list | tuple):
        return [renamed(item, names) for item in value]
    if not isinstance(value, str):
        return value
    return re.sub(
        r"(?<!for )[^\s,;()\[\]]+", lambda match: _pseudonym(match[0], names.mapping), value
    )


# What surrounds names in a report: full stops, numbers of new nodes, the parts of keys.
NAME_PATTERNS = (
    r"(.+)([.:])",
    r'(")(.+)(")',
    r"(\w+://)(.+)",
    r"(.+)(=)(.+)",
    r"([^/]+)(/)(.+)",
    r"(.+)(-new-\d+)",
    r"(.+)(-\d+)",
)


def _pseudonym(token: str, pseudonyms: Mapping[str, str]) -> str:
    if token in pseudonyms:
        return pseudonyms[token]
    for pattern in NAME_PATTERNS:
        parts = re.fullmatch(pattern, token)
        if parts is not None:
            return "".join(_pseudonym(part, pseudonyms) for part in parts.groups())
    return token


def names_in(value: Any) -> Iterator[str]:
    """Yield every user-chosen name in an object."""
    if isinstance(value, list):
        for item in value:
            yield from names_in(item)
    if not isinstance(value, dict):
        return
    for key, item in value.items():
        if isinstance(item, str) and key in {
            "name", "namespace", "uid", "image", "nodeName", "claimName", "volumeName",
            "storageClassName", "providerID", "address", "id", "uuid",
        }:  # fmt: skip
            yield item
        elif key == "labels" and isinstance(item, dict):
            yield from (str(text) for label, text in item.items() if label not in PUBLIC_LABELS)
        elif key == "resources" and isinstance(item, list):
            # The entries of a Kueue quota are named after resources.
            yield from names_in([entry for entry in item if "nominalQuota" not in entry])
        elif key == "annotations" and isinstance(item, dict):
            registered = item.get("hami.io/node-nvidia-register", "[]")
            if registered.startswith("[{"):
                yield from names_in(json.loads(registered))
        else:
            yield from names_in(item)


@pytest.mark.exhaustive
def test_claims_input_is_placed_according_to_its_cel_selectors() -> None:
    plan = report(INPUTS["claims"])

    assert [entry["node"] for entry in plan["fitting"]] == ["rack-1", "rack-2", "rack-2"]
    assert [entry["pods"] for entry in plan["stuck"]] == [("team/train-3",)]


def test_gangs_input_places_one_of_two_gangs() -> None:
    plan = report(INPUTS["gangs"])

    assert len(plan["fitting"]) == 3
    assert len(plan["gangs"]) == 2


@pytest.mark.parametrize("name", INPUTS)
@pytest.mark.exhaustive
def test_a_snapshot_plans_like_its_input(name: str) -> None:
    snapshot = run(INPUTS[name], SnapshotOptions())

    assert report([InputSource("snapshot", snapshot.data)]) == report(INPUTS[name])


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", INPUTS)
def test_anonymized_snapshot_gives_the_same_plan_under_pseudonyms(name: str) -> None:
    data, names = anonymized(INPUTS[name])

    plan = report([InputSource("snapshot", data)])

    expected = renamed(report(INPUTS[name]), names)
    assert comparable(plan) == comparable(expected)


@pytest.mark.sampled
@pytest.mark.parametrize("name", INPUTS)
def test_none_of_the_old_names_remains(name: str) -> None:
    old = {
        original
        for obj in selected_objects(INPUTS[name])
        # Plugin and model names in configurations are public.
        if obj.get("kind") not in {None, "KubeSchedulerConfiguration"}
        for original in names_in(obj)
        if not (is_value(original) or catalog.instance_type(original))
    }

    data, _ = anonymized(INPUTS[name])

    # API groups and vendor keys are kept, even if a pool has the same name.
    text = re.sub(r'"apiVersion":"[^"]*"|"(nvidia|huawei)\.com/[\w.-]+"', "", data.decode())
    parts = set(re.split(r"[^\w.-]+", text))
    assert len(old) > 5
    assert sorted(old & parts) == []
    assert [
        original for original in old if re.search(r"[^\w.-]", original) and original in text
    ] == []


@pytest.mark.exhaustive
def test_the_same_key_gives_the_same_bytes_and_another_key_others() -> None:
    sources = INPUTS["after"]

    first, second, other = (
        run(sources, SnapshotOptions(key=key)).data for key in (KEY, KEY, b"another key")
    )

    assert first == second
    assert first != other
    assert len(gzip.compress(first)) > 1000


NAMES = st.text(st.sampled_from("abcd-."), min_size=1, max_size=8).map(lambda text: f"n{text}n")


@given(st.lists(NAMES, min_size=1, max_size=20), st.binary(min_size=1, max_size=8))
def test_pseudonyms_are_unique_and_stable(originals: list[str], key: bytes) -> None:
    names = Pseudonyms(key)

    pseudonyms = {original: names.name(original) for original in originals}

    assert len(set(pseudonyms.values())) == len(set(originals))
    assert all(names.name(original) == name for original, name in pseudonyms.items())
    assert set(pseudonyms.values()).isdisjoint(originals)


@pytest.mark.exhaustive
@given(
    st.dictionaries(NAMES, NAMES, max_size=4),
    st.lists(NAMES, max_size=4),
    st.sampled_from(["In", "NotIn"]),
)
def test_anonymization_preserves_selector_matches(
    labels: dict[str, str], values: list[str], operator: str
) -> None:
    key = next(iter(labels), "nothing")
    expression = {"key": key, "operator": operator, "values": values}
    pod = {
        "kind": "Pod",
        "metadata": {"name": "p", "labels": labels},
        "spec": {"affinity": {"nodeAffinity": {"matchExpressions": [expression]}}},
    }

    (anonymized_pod,) = anonymize_objects([pod], Pseudonyms(KEY))

    (changed,) = (anonymized_pod["spec"]["affinity"]["nodeAffinity"]["matchExpressions"],)
    value = anonymized_pod["metadata"]["labels"].get(changed[0]["key"])
    assert (value in changed[0]["values"]) == (labels.get(key) in values)
