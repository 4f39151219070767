"""Anonymises the annotations that affect scheduling, and drops all others.

Device IDs are replaced within each plugin's format; quantities are preserved.
"""

import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any, Final

import msgspec

from springtide.base.annotations import AVOIDED_CARDS
from springtide.base.kueue_keys import SLICE_LAYERS
from springtide.base.timestamps import parse_timestamp
from springtide.model.capacity_request import CONSUME_ANNOTATIONS
from springtide.model.gang_job import CHECKPOINT_ANNOTATION
from springtide.wire.ascend.keys import BASE_DEVICES_ANNOTATION, ORDER_ANNOTATION
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.gang_links import GANG_MARK
from springtide.wire.k8s.helm_hooks import HOOK_KEYS
from springtide.wire.k8s.kueue.topology import SliceLayer, annotated_request
from springtide.wire.snapshot import npu_words, workloads
from springtide.wire.snapshot.npu_reports import MALFORMED, anonymize_report
from springtide.wire.snapshot.pseudonyms import Pseudonyms
from springtide.wire.snapshot.words import HOOK_WORDS, is_amount, is_key_known, is_value, word_set

Rewrite = Callable[[str, Pseudonyms], str]

_IDS: Final = word_set("id uuid gpuuuid miguuid")
# Fields that hold a device model or partition profile.
_MODEL_FIELDS: Final = word_set("type mode profile name devicevendor temp")
# In lower case: Go's JSON decoder ignores case.
_FIELDS: Final = (
    _IDS
    | _MODEL_FIELDS
    | word_set("""
    index count devmem devcore numa health score custominfo networkid migprofiles migtemplate
    memory memorymb core cores slot slots slicecount placement placements start size
    containerindex deviceindex gpuinstanceid computeinstanceid
    aic devicestrategy totaldevcount totalcompute totalvram healthy qospolicy linkzone compute vram
    devices profiles minor capacity version seconds until cuperwgp
""")
)
_DEVICE_COUNT: Final = re.compile(r"[0-9]{1,3}")
_TOKEN: Final = re.compile(r"""[^\s,;:=\[\]{}"]+""")
_HANDSHAKE: Final = re.compile(r"(Requesting|Reported|Deleted)([_ ][0-9.-]{10} [0-9:]{8})?")
# The device configuration can define further chips, whose names are part of these keys.
_CHIP_KEY: Final = re.compile(
    r"(hami\.io/(?:node-register-|node-handshake-))(.+)()"
    r"|(hami\.io/node-)(.+)(-register)"
    r"|(hami\.io/(?:no-)?use-)(.+)(-uuid)"
    r"|(hami\.io/)(.+)(-devices-allocated|-devices-to-allocate)"
)
_DEVICE_KEYS: Final = (
    r"(?:[a-z0-9-]+\.)*(?:hami\.io|(?:amd|nvidia|huawei|enflame|metax-tech)\.com)/.*|hami-vnpu-core"
)


def anonymize_annotations(annotations: Mapping[str, Any], pseudonyms: Pseudonyms) -> dict[str, Any]:
    result = {}
    for key, value in annotations.items():
        if (rewrite := _rule(key)) and (new_key := _key(key, pseudonyms)):
            result[new_key] = (
                rewrite(value, pseudonyms) if isinstance(value, str) else type(value)()
            )
    return result


def _key(key: str, pseudonyms: Pseudonyms) -> str | None:
    if is_key_known(key):
        return key
    match = _CHIP_KEY.fullmatch(key)
    if match is None:
        return None
    prefix, chip, suffix = (group for group in match.groups() if group is not None)
    return f"{prefix}{pseudonyms.model(chip)}{suffix}"


@lru_cache(maxsize=4096)
def _rule(key: str) -> Rewrite | None:
    for pattern, rewrite in _RULES:
        if pattern.fullmatch(key):
            return rewrite
    if key in HOOK_KEYS:
        return _hook
    if key in npu_words.SETTINGS:
        return _npu_setting
    is_name = key in workloads.KEYS or key in npu_words.KEYS or key in CONSUME_ANNOTATIONS
    return _name if is_name else None


def _name(text: str, pseudonyms: Pseudonyms) -> str:
    return pseudonyms.text(text)


def _time(text: str, _: Pseudonyms) -> str:
    return text if parse_timestamp(text) else MALFORMED


def _hook(text: str, pseudonyms: Pseudonyms) -> str:
    words = []
    for word in map(str.strip, text.split(",")):
        is_known = word in HOOK_WORDS or word.lower() in HOOK_WORDS
        words.append(word if is_known else pseudonyms.text(word))
    return ",".join(words)


def _gang_mark(text: str, pseudonyms: Pseudonyms) -> str:
    match = re.fullmatch(r"(v1/[0-9]{1,9}/)(.+)", text)
    return match[1] + pseudonyms.text(match[2]) if match else pseudonyms.text(text)


def _path(text: str, pseudonyms: Pseudonyms) -> str:
    return "/".join(map(pseudonyms.text, text.split("/")))


def _avoided_cards(text: str, pseudonyms: Pseudonyms) -> str:
    match = re.fullmatch(r"(v1/[0-9]{1,12}/)(.+)", text)
    return match[1] + pseudonyms.model(match[2]) if match else pseudonyms.text(text)


def _label_key(text: str, pseudonyms: Pseudonyms) -> str:
    return text if is_key_known(text) else pseudonyms.key(text)


def _slice_layers(text: str, pseudonyms: Pseudonyms) -> str:
    try:
        layers = annotated_request({SLICE_LAYERS: text}).layers
    except MalformedObjectError:
        return MALFORMED
    renamed = [SliceLayer(_label_key(layer.topology, pseudonyms), layer.size) for layer in layers]
    return msgspec.json.encode(renamed).decode()


def _model(text: str, pseudonyms: Pseudonyms) -> str:
    return pseudonyms.model(text)


def _number(text: str, pseudonyms: Pseudonyms) -> str:
    return text if is_amount(text) else pseudonyms.text(text)


def _npu_setting(text: str, pseudonyms: Pseudonyms) -> str:
    return text if npu_words.is_setting(text) else _unknown_format(text, pseudonyms)


def _handshake(text: str, pseudonyms: Pseudonyms) -> str:
    match = _HANDSHAKE.match(text)
    return match[0] if match else pseudonyms.text(text)


def _ids(text: str, pseudonyms: Pseudonyms) -> str:
    """Rewrite comma-separated IDs, preserving whitespace."""
    return ",".join(
        part.replace(part.strip(), pseudonyms.device(part.strip())) if part.strip() else part
        for part in text.split(",")
    )


def _records(text: str, pseudonyms: Pseudonyms) -> str:
    """Rewrite device records: JSON, or delimited fields that start with the ID."""
    if text.lstrip().startswith(("[", "{")):
        return _json(text, pseudonyms)
    return ";".join(
        ":".join(_record(part, pseudonyms) for part in segment.split(":"))
        for segment in text.split(";")
    )


def _record(text: str, pseudonyms: Pseudonyms) -> str:
    first, *rest = text.split(",")
    if not rest:
        return pseudonyms.text(text)
    fields = (f if is_value(f) or is_amount(f) else pseudonyms.model(f) for f in rest)
    return ",".join([pseudonyms.device(first), *fields])


def _json(text: str, pseudonyms: Pseudonyms) -> str:
    try:
        return msgspec.json.encode(_plain(msgspec.json.decode(text), "", pseudonyms)).decode()
    except msgspec.DecodeError, RecursionError:
        # Replace the words but keep the value malformed.
        return _tokens(text, pseudonyms)


def _json_object(value: dict[str, Any], field: str, pseudonyms: Pseudonyms) -> dict[str, Any]:
    if field == "profiles":
        return {pseudonyms.model(key): pseudonyms.text(str(item)) for key, item in value.items()}
    if field == "score":
        return {pseudonyms.device(key): _plain(item, "", pseudonyms) for key, item in value.items()}
    allowed = (key for key in value if key.lower() in _FIELDS or _DEVICE_COUNT.fullmatch(key))
    return {key: _plain(value[key], key.lower(), pseudonyms) for key in allowed}


def _plain(value: Any, field: str, pseudonyms: Pseudonyms) -> Any:
    if isinstance(value, dict):
        return _json_object(value, field, pseudonyms)
    if isinstance(value, list):
        return [_plain(item, field, pseudonyms) for item in value]
    if not isinstance(value, str):
        return value
    if field in _MODEL_FIELDS:
        return pseudonyms.model(value)
    return pseudonyms.device(value) if field in _IDS else pseudonyms.text(value)


def _unknown_format(text: str, pseudonyms: Pseudonyms) -> str:
    """Rewrite a device annotation of unknown format."""
    if text.lstrip().startswith(("[", "{")):
        return _json(text, pseudonyms)
    return _tokens(text, pseudonyms)


def _tokens(text: str, pseudonyms: Pseudonyms) -> str:
    return _TOKEN.sub(lambda match: _token(match[0], pseudonyms), text)


def _token(part: str, pseudonyms: Pseudonyms) -> str:
    return part if part in _FIELDS or part == "template" else pseudonyms.text(part)


_RULES: Final[tuple[tuple[re.Pattern[str], Rewrite], ...]] = tuple(
    (re.compile(pattern), rewrite)
    for pattern, rewrite in (
        (r"hami\.io/vgpu-node", _name),
        (r".+/node-.*(register|score).*", _records),
        (r".+(devices-allocated|kunlun-allocated|devices-to-allocate|-allocations)", _records),
        (r".+/(use|nouse|no-use)-.*(uuid|UUID)", _ids),
        (r"hami\.io/device-cordon", _ids),
        (r".+/(use|nouse|no-use)-.*type", _model),
        (r"hami\.io/node-handshake.*", _handshake),
        (r"hami\.io/.*-time", _number),
        (ORDER_ANNOTATION, _number),
        (BASE_DEVICES_ANNOTATION, anonymize_report),
        (r"huawei\.com/.*", _npu_setting),
        (_DEVICE_KEYS, _unknown_format),
        (r"springtide\.io/drain-backoff", _json),
        (re.escape(AVOIDED_CARDS), _avoided_cards),
        (re.escape(GANG_MARK), _gang_mark),
        (re.escape(CHECKPOINT_ANNOTATION), _time),
        (r"springtide\.io/move", _path),
        (r"springtide\.io/.*", _name),
        (r".+/(safe-to-evict-local-volumes|do-not-disrupt|pod-scale-up-delay)", _tokens),
        (r"cluster-autoscaler\.kubernetes\.io/.*", _name),
        (
            r"volume(\.beta)?\.kubernetes\.io/(storage-class|selected-node|storage-provisioner)",
            _name,
        ),
        (r"pv\.kubernetes\.io/bind-completed|pv\.kubernetes\.io/bound-by-controller", _name),
        (r"pv\.kubernetes\.io/provisioned-by", _name),
        (r"kubernetes\.io/config\.(mirror|source)|pod-group-name", _name),
        (r"storageclass(\.beta)?\.kubernetes\.io/is-default-class", _name),
        (r"gpu-fraction(-num-devices)?|gpu-memory|tensor-fusion\.ai/vram-request", _number),
        (r"kueue\.x-k8s\.io/podset-(slice-required|required|preferred)-topology", _label_key),
        (re.escape(SLICE_LAYERS), _slice_layers),
        (r"kueue\.x-k8s\.io/.*|kai\.scheduler/.*|machine\.openshift\.io/machine", _name),
        (r"(scheduling\.)?(k8s\.io|x-k8s\.io|volcano\.sh)/.*", _name),
    )
)
