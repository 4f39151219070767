"""Anonymises MindCluster's health reports and Volcano's configuration.

What is malformed stays malformed, so that it is still reported.
"""

import re
from collections.abc import Callable
from typing import Any, Final

import msgspec

from springtide.model.gang_config import SETTING_KEYS
from springtide.wire import yaml
from springtide.wire.ascend import keys
from springtide.wire.errors import DocumentError
from springtide.wire.snapshot.npu_words import is_setting
from springtide.wire.snapshot.objects import Object
from springtide.wire.snapshot.pseudonyms import Pseudonyms
from springtide.wire.snapshot.survey import select, texts
from springtide.wire.snapshot.words import word_set
from springtide.wire.volcano_rules import anonymous_rules

MALFORMED: Final = "["
_NODE_PREFIXES: Final = (keys.DEVICE_INFO_PREFIX, keys.NODE_INFO_PREFIX, keys.SWITCH_INFO_PREFIX)
_REPORT_KEYS: Final = ("DeviceInfoCfg", "SwitchInfoCfg", "NodeInfo")
_FIELDS: Final = word_set("""
    DeviceList DeviceInfo UpdateTime SuperPodID RackID NodeStatus NodeInfo DeviceID SuperDeviceID
    npu_name fault_handling fault_level reservedNode
""")


def anonymize_report(text: str, pseudonyms: Pseudonyms) -> str:
    """Rewrite a JSON report, keeping chip names, health and network positions."""
    return _rewrite_json(text, lambda value: _report(value, pseudonyms))


def anonymize_health(config_map: Object, pseudonyms: Pseudonyms) -> tuple[str, dict[str, str]]:
    """Return the name and the data of a ConfigMap with health reports."""
    name, data = config_map["metadata"]["name"], config_map.get("data")
    data = data if isinstance(data, dict) else {}
    new_name = _prefixed(name, pseudonyms)
    new_keys = {name: new_name, **{key: key for key in _REPORT_KEYS}}
    return new_name, {
        new_keys[key]: anonymize_report(str(text), pseudonyms)
        for key, text in data.items()
        if key in new_keys
    }


def anonymize_volcano_config(
    text: str, pseudonyms: Pseudonyms, label_key: Callable[[str], str]
) -> str:
    """Rewrite `volcano-scheduler.conf`, keeping only its rules and `init-params`."""
    try:
        documents = [document.value for document in yaml.load_documents(text.encode(), "")]
    except DocumentError:
        return MALFORMED
    arguments: Object = {}
    for section in select(documents, "configurations"):
        for block in select(section, "arguments"):
            if texts(section, "name") == ("init-params",) and isinstance(block, dict):
                arguments |= block
    parameters = {
        key: anonymize_setting(key, arguments[key], pseudonyms, label_key)
        for key in sorted(arguments.keys() & SETTING_KEYS)
    }
    section = {"name": "init-params", "arguments": parameters}
    return msgspec.json.encode({**anonymous_rules(text), "configurations": [section]}).decode()


def anonymize_setting(
    key: str, value: object, pseudonyms: Pseudonyms, label_key: Callable[[str], str]
) -> str:
    """Rewrite the value of one setting of the gang scheduler."""
    text = value if isinstance(value, str) else msgspec.json.encode(value).decode()
    if key == "resource-level-config":
        return _rewrite_json(text, lambda trees: _trees(trees, pseudonyms, label_key))
    return pseudonyms.text(text)


def _rewrite_json(text: str, rewrite: Callable[[Any], object]) -> str:
    try:
        return text and msgspec.json.encode(rewrite(msgspec.json.decode(text))).decode()
    except msgspec.DecodeError, RecursionError:
        return MALFORMED


def _prefixed(name: str, pseudonyms: Pseudonyms) -> str:
    """Replace what follows a report's prefix: the name of a node, or the number of a part."""
    match = re.match("|".join((*_NODE_PREFIXES, *keys.CLUSTERD_PREFIXES)), name)
    assert match is not None
    return match[0] + pseudonyms.text(name[match.end() :])


def _report(value: Any, pseudonyms: Pseudonyms) -> object:
    if isinstance(value, list):
        return [_report(item, pseudonyms) for item in value]
    if isinstance(value, str):
        if value.lstrip().startswith("["):
            return anonymize_report(value, pseudonyms)
        return value if is_setting(value) else pseudonyms.name(value)
    if not isinstance(value, dict):
        return value
    result = {}
    for key, item in value.items():
        if key.startswith(_NODE_PREFIXES):
            result[_prefixed(key, pseudonyms)] = _report(item, pseudonyms)
        elif key in _FIELDS or is_setting(key.removeprefix("huawei.com/")):
            result[key] = _report(item, pseudonyms)
    return result


def _trees(trees: Any, pseudonyms: Pseudonyms, label_key: Callable[[str], str]) -> object:
    try:
        valid = msgspec.convert(trees, dict[str, dict[str, dict[str, Any]]])
    except msgspec.ValidationError:
        return []
    return {
        pseudonyms.text(tree): {
            name if is_setting(name) else pseudonyms.name(name): {
                "reservedNode": _report(level.get("reservedNode", 0), pseudonyms),
                "label": label_key(str(level.get("label", ""))),
            }
            for name, level in levels.items()
        }
        for tree, levels in valid.items()
    }
