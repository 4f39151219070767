"""Anonymises objects: fields outside the allowlist are dropped, words outside it are replaced.

A word gets the same pseudonym everywhere, so references and selectors still match.
"""

import re
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from functools import cache, lru_cache
from typing import Any, Final

import msgspec

from springtide.model.gang import GANG_CONFIG_MAP
from springtide.model.gang_config import SETTING_KEYS, VOLCANO_CONFIG_KEY
from springtide.model.prices import CAPACITY_LABELS
from springtide.wire import catalog, priorities, snapshot_marker, yaml
from springtide.wire.ascend.keys import is_gang_config_map
from springtide.wire.catalog.prices import list_price
from springtide.wire.configurations import DEVICE_CONFIG_KEY
from springtide.wire.errors import DocumentError, MalformedObjectError
from springtide.wire.go_regexp import MalformedPatternError, compile_pattern
from springtide.wire.k8s import platforms
from springtide.wire.k8s.cron_schedule import schedule_error
from springtide.wire.k8s.kueue.topology import read_assignment
from springtide.wire.k8s.nodes import minor_of
from springtide.wire.k8s.pod_admission.namespace_policies import parse_selector
from springtide.wire.k8s.visible_devices import REDACTED_ENTRY, exposes_devices
from springtide.wire.snapshot import annotation_rules, fields, npu_reports, npu_words, statuses
from springtide.wire.snapshot.expressions import ExpressionAnonymizer
from springtide.wire.snapshot.objects import Object
from springtide.wire.snapshot.pseudonyms import Pseudonyms
from springtide.wire.snapshot.survey import Survey, texts
from springtide.wire.snapshot.words import is_amount, is_key_known, word_set

_QUOTA_PREFIX: Final = re.compile(r"((?:limits\.|requests\.)?)(.*)", re.DOTALL)
_DEVICE_CLASS: Final = "deviceclass.resource.kubernetes.io/"
_MODEL_KEYS: Final = (".product", "accelerator")
_INSTANCE_KEY: Final = re.compile(r"/instance-|/capacity-?[tT]ype$|/compute-type$")
_CAPACITY_TYPES: Final = ("spot", "on-demand", "reserved", "SPOT", "ON_DEMAND", "auto", "fargate")
_ZONE_KEYS: Final = ("kubernetes.io/zone", "kubernetes.io/region")

_URL: Final = re.compile(r"(?P<scheme>https?)://(?P<host>[^/]*).*", re.DOTALL)
_ID_RANGES: Final = re.compile(r"[0-9/,-]*")
_BLOCKED: Final = "the reason was removed by anonymising"
_PLACEHOLDER_SCHEME: Final = "nobody://"
_PROFILE_ATTRIBUTES: Final = ("instanceType", "minor", "strategy")
_NAME_SUFFIXES: Final = tuple(
    word_set("name Name namespace namespaces Names queue Queue parent cohort")
)
_RECENT_TEXTS_MAX: Final = 4096


class LabelAnonymizer:
    """Maps equal labels to equal labels. `compared_keys` are those that selectors read as numbers."""

    def __init__(self, pseudonyms: Pseudonyms, compared_keys: Container[str]) -> None:
        self._pseudonyms = pseudonyms
        self._compared_keys = compared_keys
        self.key = lru_cache(_RECENT_TEXTS_MAX)(self._key)

    def _key(self, key: str) -> str:
        """Return a label key, a resource name or the entry of a quota."""
        prefix, name = _QUOTA_PREFIX.findall(key)[0]
        if name.startswith(_DEVICE_CLASS):
            return (
                f"{prefix}{_DEVICE_CLASS}{self._pseudonyms.text(name.removeprefix(_DEVICE_CLASS))}"
            )
        return key if is_key_known(key) else f"{prefix}{self._pseudonyms.key(name)}"

    def value(self, key: str, value: object) -> object:
        """Return the value of a label. One of another type stays invalid but loses its content."""
        if not isinstance(value, str):
            return type(value)()
        is_setting = key in npu_words.SETTINGS and npu_words.is_setting(value)
        is_setting = is_setting or value in CAPACITY_LABELS.get(key, ())
        if is_setting or (key in self._compared_keys and is_amount(value)):
            return value
        if _INSTANCE_KEY.search(key):
            return self.instance_text(value)
        if key.endswith(_MODEL_KEYS) and is_key_known(key):
            return self._pseudonyms.model(value)
        if key.endswith(_ZONE_KEYS):
            # The label of a regional volume lists several zones.
            return "__".join(map(self._pseudonyms.text, value.split("__")))
        return self._pseudonyms.text(value)

    def instance_text(self, text: str) -> str:
        """Return an instance type or attribute; those that the catalog generates must be kept."""
        is_public = text in _instance_words() or catalog.instance_type(text) or list_price(text)
        return text if is_public else self._pseudonyms.text(text)


@cache
def _instance_words() -> frozenset[str]:
    types = (t for cloud in catalog.CLOUDS for t in catalog.instance_types(cloud).values())
    attributes = (str(value) for t in types for value in t.attributes().values())
    return frozenset({*attributes, *_CAPACITY_TYPES})


def _is_flat(value: Object) -> bool:
    return not any(isinstance(item, dict | list) for item in value.values())


def anonymize_objects(objects: Iterable[Object], names: Pseudonyms) -> Iterator[Object]:
    """Return the objects with only allowed fields and words. They are iterated over twice."""
    assert not isinstance(objects, Iterator)
    survey = Survey(objects)
    survey.assign(names)
    anonymizer = _Anonymizer(names, survey)
    return map(anonymizer.rewrite, objects)


class _Anonymizer:
    """Walks through objects and chooses the rule for each value by its field."""

    def __init__(self, pseudonyms: Pseudonyms, survey: Survey) -> None:
        self._pseudonyms = pseudonyms
        self._survey = survey
        self._labels = LabelAnonymizer(pseudonyms, survey.compared_keys)
        self._cel = ExpressionAnonymizer(pseudonyms, survey.attributes)
        self._rules: Mapping[str | tuple[str, str], Callable[[str], str]] = {
            **dict.fromkeys(fields.KEYS, self._labels.key),
            **dict.fromkeys(fields.AMOUNTS, self._amount),
            **dict.fromkeys(fields.MODELS, pseudonyms.model),
            **dict.fromkeys(("image", "names", "reference"), self._image),
            **dict.fromkeys(("matchAttribute", "distinctAttribute"), self._cel.attribute),
            **dict.fromkeys(("string", "strings"), self._cel.string),
            **dict.fromkeys(("request", "requests"), self._request),
            **{(field, "name"): self._labels.key for field in fields.RESOURCE_LISTS},
            **{(field, "name"): self._enumerated for field in fields.PLUGIN_LISTS},
            **{(field, "name"): pseudonyms.model for field in fields.MODEL_LISTS},
            ("devices", "type"): pseudonyms.model,
            **dict.fromkeys(("instanceType", "instanceTypes"), self._labels.instance_text),
            "missingDevicePlugin": lambda text: text and "no device plugin would run there",
            "reason": lambda reason: statuses.anonymize_reason(
                reason, self._labels.key, self._enumerated
            ),
            ("budgets", "schedule"): lambda text: (
                pseudonyms.text(text) if schedule_error(text) else text
            ),
            "scaleUpBlockedBy": lambda text: text and _BLOCKED,
            "kubeletVersion": lambda text: f"v1.{minor_of(text)}.0",
            "scopeName": self._enumerated,
            "ignoredResourceGroups": pseudonyms.domain,
            "uid": pseudonyms.uid,
            "urlPrefix": self._url,
            "expression": self._cel.expression,
            "providerID": self._provider_id,
            "providerIdPattern": self._provider_pattern,
            ("podsetSliceRequiredTopologyConstraints", "topology"): self._labels.key,
            ("regexMatch", "pattern"): self._node_pattern,
        }
        # The pods of a workload repeat most of their texts.
        self._text = lru_cache(_RECENT_TEXTS_MAX)(self._rewrite_text)

    def rewrite(self, value: Object) -> Object:
        """Return one anonymised object."""
        if value.get("kind") == snapshot_marker.TIME_KIND:
            forbidden = snapshot_marker.read_forbidden_kinds(value)
            return snapshot_marker.time_object(snapshot_marker.read_time(value), forbidden)
        return self._config_map(value) if value.get("kind") == "ConfigMap" else self._map(value)

    def _map(self, value: Object, field: str = "") -> Object:
        result: Object = {}
        key = value.get("key")
        for name, item in value.items():
            if name == "values" and field == "onExitCodes" and isinstance(item, list):
                result[name] = [code for code in item if isinstance(code, int)]
            elif name == "values" and isinstance(item, list):
                result[name] = [self._labels.value(str(key), entry) for entry in item]
            elif name == "value" and ("key" in value or "operator" in value):
                result[name] = self._labels.value(str(key), item)
            elif name == "message":
                if message := statuses.anonymize_message(str(item), self._labels.key):
                    result[name] = message
            elif name == "env":
                if exposes_devices(item):
                    result[name] = [dict(REDACTED_ENTRY)]
            elif field == "ports" and name == "name":
                # A pseudonym is too long for the name of a port.
                continue
            elif name in fields.ALLOWED:
                result[name] = self._value(item, name, field)
        return result

    def _value(self, value: Any, field: str, parent: str) -> Any:
        if isinstance(value, str):
            return self._text(value, field, parent)
        if isinstance(value, list):
            return [
                self._map(item, field)
                if isinstance(item, dict)
                else self._value(item, field, parent)
                for item in value
            ]
        return self._nested(value, field, parent) if isinstance(value, dict) else value

    def _rewrite_text(self, text: str, field: str, parent: str) -> str:
        default = self._pseudonyms.text if field.endswith(_NAME_SUFFIXES) else self._enumerated
        rule = self._rules.get((parent, field)) or self._rules.get(field, default)
        return rule(text)

    def _nested(self, value: Object, field: str, parent: str) -> Object:
        """Return a map inside an object; its keys may be fields or user text."""
        if field == "annotations":
            annotations = annotation_rules.anonymize_annotations(value, self._pseudonyms)
            return annotations | dict(self._namespace_policies(value))
        if field == "topologyAssignment":
            return self._assignment(value)
        if field in fields.LABELS and not value.keys() & fields.SELECTORS:
            labels = self._labels
            return {labels.key(key): labels.value(key, item) for key, item in value.items()}
        if field == "attributes" and all(isinstance(item, str) for item in value.values()):
            # Those of a DeviceProfile; the attributes of DRA devices are maps.
            text, model = self._labels.instance_text, self._pseudonyms.model
            return {
                key if key in _PROFILE_ATTRIBUTES else model(key): text(item)
                for key, item in value.items()
            }
        rename = self._key_rule(value, field, parent)
        if rename is None:
            return self._map(value, field)
        return {rename(key): self._value(item, "value", field) for key, item in value.items()}

    def _assignment(self, value: Object) -> Object:
        """Return the domains one by one, because pseudonyms share no prefix; invalid stays invalid."""
        try:
            domains = list(read_assignment(msgspec.json.encode(value)))
        except MalformedObjectError:
            return {"slices": [{}]}
        return {
            "levels": [self._labels.key(key) for labels, _ in domains[:1] for key in labels],
            "domains": [
                {"values": [self._labels.value(*label) for label in labels.items()], "count": count}
                for labels, count in domains
            ],
        }

    def _namespace_policies(self, annotations: Object) -> Iterator[tuple[str, str]]:
        """Yield the annotations that admission reads; invalid ones stay invalid."""
        for key, text in annotations.items():
            if not isinstance(text, str):
                continue
            if key in platforms.SELECTOR_KEYS:
                yield key, text and self._selector(text)
            elif key in platforms.TOLERATION_KEYS:
                yield key, text and self._tolerations(text)
            elif key in {platforms.UID_RANGE, platforms.GROUP_RANGES}:
                yield key, text if _ID_RANGES.fullmatch(text) else npu_reports.MALFORMED

    def _selector(self, text: str) -> str:
        if (selector := parse_selector(text)) is None:
            return npu_reports.MALFORMED
        return ",".join(f"{self._labels.key(k)}={self._labels.value(k, v)}" for k, v in selector)

    def _tolerations(self, text: str) -> str:
        try:
            entries = msgspec.json.decode(text, type=list[Object] | None) or []
        except msgspec.DecodeError, RecursionError:
            return npu_reports.MALFORMED
        # The API server accepts `Key` for `key`.
        lowered = [{k[:1].lower() + k[1:]: v for k, v in entry.items()} for entry in entries]
        return msgspec.json.encode(self._value(lowered, "tolerations", "")).decode()

    def _key_rule(self, value: Object, field: str, parent: str) -> Callable[[str], str] | None:
        if (parent, field) == ("capacity", "requests"):
            return self._cel.attribute
        if field in fields.QUANTITIES and _is_flat(value) and "gpuType" not in value:
            return self._labels.key
        if field in fields.ATTRIBUTES and "requests" not in value:
            return self._cel.attribute
        return self._pseudonyms.text if field in fields.NAMED else None

    def _enumerated(self, text: str) -> str:
        return text if text in fields.ENUMERATED else self._pseudonyms.text(text)

    def _amount(self, text: str) -> str:
        return text if is_amount(text) else self._pseudonyms.text(text)

    def _request(self, text: str) -> str:
        """Return the name of a DRA request, which may be `request/subrequest`."""
        return "/".join(map(self._pseudonyms.text, text.split("/")))

    def _url(self, url: str) -> str:
        match = _URL.fullmatch(url)
        if match is None:
            return self._pseudonyms.text(url)
        return f"{match['scheme']}://{self._pseudonyms.domain(match['host'])}"

    def _image(self, image: str) -> str:
        """Return an image pseudonym, defaulting the tag as kube-scheduler does."""
        has_tag = ":" in image.rpartition("/")[2]
        return f"{self._pseudonyms.name(image if has_tag else f'{image}:latest', 'image')}:1"

    def _provider_id(self, provider_id: str) -> str:
        return f"{_PLACEHOLDER_SCHEME}{self._pseudonyms.name(provider_id)}"

    def _provider_pattern(self, pattern: str) -> str:
        """Return a pattern that matches the same nodes by their new IDs."""
        try:
            matched = [id_ for id_ in self._survey.provider_ids if re.fullmatch(pattern, id_)]
        except re.error:
            matched = []
        return "|".join(re.escape(self._provider_id(id_)) for id_ in matched) or _PLACEHOLDER_SCHEME

    def _node_pattern(self, pattern: str) -> str:
        """Return a pattern that matches the same nodes by their new names; invalid stays invalid."""
        try:
            names = filter(compile_pattern(pattern), self._survey.nodes)
        except MalformedPatternError:
            return "("
        return pattern and f"^({'|'.join(map(self._pseudonyms.text, names))})$"

    def _config_map(self, value: Object) -> Object:
        result = self._map({key: item for key, item in value.items() if key != "data"})
        if is_gang_config_map({"metadata": value.get("metadata")}):
            result["metadata"]["name"], result["data"] = npu_reports.anonymize_health(
                value, self._pseudonyms
            )
            return result
        data = value.get("data")
        result["data"] = entries = {}
        for position, (key, text) in enumerate(data.items() if isinstance(data, dict) else ()):
            if key in SETTING_KEYS:
                entries[key] = npu_reports.anonymize_setting(
                    key, text, self._pseudonyms, self._labels.key
                )
                continue
            if key == VOLCANO_CONFIG_KEY:
                if texts(value, "metadata", "name") == (GANG_CONFIG_MAP,):
                    result["metadata"]["name"] = GANG_CONFIG_MAP
                entries[key] = npu_reports.anonymize_volcano_config(
                    str(text), self._pseudonyms, self._labels.key
                )
                continue
            name, rewrite = f"config-{position}.yaml", self._configurations
            if key == DEVICE_CONFIG_KEY:
                name = key
            elif key == priorities.KEY and priorities.text_of(value) is not None:
                result["metadata"]["name"] = priorities.CONFIG_MAP
                name, rewrite = key, self._priorities
            try:
                documents = map(msgspec.json.encode, rewrite(str(text)))
                entries[name] = b"\n---\n".join(documents).decode()
            except DocumentError:
                entries[name] = npu_reports.MALFORMED
        return result

    def _configurations(self, text: str) -> Iterable[object]:
        return (self._value(doc.value, "", "") for doc in yaml.load_documents(text.encode(), ""))

    def _priorities(self, text: str) -> Iterable[object]:
        """Replace the patterns of the priority expander with the groups that they match."""
        yield {
            priority: [
                f"^{re.escape(self._pseudonyms.text(group))}$"
                for group in self._survey.groups
                if any(re.search(pattern, group) for pattern in patterns)
            ]
            for priority, patterns in priorities.read(text).rules
        }
