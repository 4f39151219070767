"""Every row of the table of API kinds is complete, and agrees with the other rows."""

import json
import re
from collections import Counter

import pytest
from msgspec import inspect

from springtide.wire.documents import DecodedInput, decode
from springtide.wire.k8s import schema
from springtide.wire.k8s.kinds import API_KINDS, KINDS_BY_SCHEMA, ApiKind
from springtide.wire.source import InputSource

TYPED = [kind for kind in API_KINDS if kind.schema is not None]
# The readers in `wire.documents` that take JSON, and the kinds that have one to themselves.
JSON_FIELDS = {"pool_objects"}
JSON_KINDS = {"ConfigMap", "ServiceAccount", "NodeGroups", "DeviceProfile"}
TEMPLATE = {"spec": {"containers": [{"name": "main", "image": "app"}]}}
REQUIRED_FIELDS: dict[str, dict[str, object]] = {
    "Pod": TEMPLATE,
    "PodGroup": {"spec": {"schedulingPolicy": {"basic": {}}}},
    "DeviceTaintRule": {"spec": {"taint": {"key": "broken", "effect": "NoSchedule"}}},
    "DaemonSet": {"spec": {"template": TEMPLATE}},
}


def row_id(kind: ApiKind) -> str:
    return f"{kind.name}.{kind.group}"


def decode_copies(kind: ApiKind, count: int, *, keeps_raws: bool = False) -> DecodedInput:
    obj = {
        "apiVersion": f"{kind.group}/{kind.versions[0]}".lstrip("/"),
        "kind": kind.name,
        "metadata": {"name": "a", "namespace": "team", "uid": "1"},
        **REQUIRED_FIELDS.get(kind.name, {}),
    }
    data = json.dumps({"kind": "List", "items": [obj] * count}).encode()
    return decode([InputSource(name="list.json", data=data)], keeps_raws=keeps_raws)


def test_each_kind_has_one_row() -> None:
    counts = Counter(kind.key for kind in API_KINDS)

    assert [key for key, count in counts.items() if count > 1] == []


@pytest.mark.sampled
@pytest.mark.parametrize("kind", API_KINDS, ids=row_id)
def test_row_is_complete(kind: ApiKind) -> None:
    assert kind.field in DecodedInput.__struct_fields__
    assert kind.versions
    assert all(re.fullmatch(r"v\d+((alpha|beta)\d+)?", version) for version in kind.versions)
    assert (
        kind.listing == "never" or kind.plural or not re.search(r"(x|[^aeiou]y|ch|sh)$", kind.name)
    )
    if kind.schema is None:
        assert kind.convert is None
        assert kind.field in {*JSON_FIELDS, "kueue", "custom_objects"} or kind.name in JSON_KINDS


@pytest.mark.sampled
@pytest.mark.parametrize("kind", API_KINDS, ids=row_id)
def test_kinds_of_one_name_have_one_scope(kind: ApiKind) -> None:
    assert {row.is_namespaced for row in API_KINDS if row.name == kind.name} == {kind.is_namespaced}


@pytest.mark.sampled
@pytest.mark.parametrize("kind", TYPED, ids=row_id)
def test_schema_agrees_with_its_rows(kind: ApiKind) -> None:
    assert kind.schema is not None
    dispatched, info = KINDS_BY_SCHEMA[kind.schema], inspect.type_info(kind.schema)

    assert (dispatched.field, dispatched.convert) == (kind.field, kind.convert)
    assert isinstance(info, inspect.StructType)
    assert {"api_version", "metadata"} <= {field.name for field in info.fields}
    if kind.schema is not schema.CustomResource:
        assert (info.tag_field, info.tag, info.cls.__name__) == ("kind", kind.name, kind.name)


@pytest.mark.parametrize("keeps_raws", [False, True])
@pytest.mark.parametrize("kind", TYPED, ids=row_id)
def test_object_is_stored_under_the_name_of_its_scope(kind: ApiKind, *, keeps_raws: bool) -> None:
    decoded = decode_copies(kind, 1, keeps_raws=keeps_raws)

    assert (decoded.counts, decoded.ignored) == ({kind.name: 1}, {})
    assert f"{kind.name}/{'team/' if kind.is_namespaced else ''}a" in decoded.sources


@pytest.mark.parametrize(
    "kind", [kind for kind in API_KINDS if kind.convert or kind.field in JSON_FIELDS], ids=row_id
)
def test_object_reaches_its_field(kind: ApiKind) -> None:
    assert len(getattr(decode_copies(kind, 1), kind.field)) == 1


@pytest.mark.parametrize("kind", [kind for kind in API_KINDS if kind.convert], ids=row_id)
def test_duplicate_of_a_converted_kind_is_reported(kind: ApiKind) -> None:
    decoded = decode_copies(kind, 2)

    assert len(getattr(decoded, kind.field)) == 1
    assert ["duplicate" in problem.message for problem in decoded.problems] == [True]
