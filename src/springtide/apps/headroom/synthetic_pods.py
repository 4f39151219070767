"""Builds the synthetic pods for `--ask` and the ladder."""

from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.headroom import display_names
from springtide.apps.headroom.plain_devices import PlainDevices
from springtide.apps.headroom.queries import HeadroomQuery
from springtide.apps.headroom.report import Source
from springtide.base.errors import SpringtideError
from springtide.base.quantity import MalformedQuantityError, Quantity, parse
from springtide.base.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY, NATIVE_NAMES
from springtide.base.suggestions import closest_match
from springtide.base.taints import BLOCKING_EFFECTS, Toleration
from springtide.engine.devices.family import DeviceFamily, DevicePortion
from springtide.model.ledger import Ledger
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.state.device_models import WEBHOOK_IGNORE, WEBHOOK_LABEL, DeviceModelSelector
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER

TYPE: Final = "type"
_NAMESPACE: Final = "default"


class InvalidAskError(SpringtideError):
    """An `--ask` value is empty, malformed or names an unknown resource or type."""


class SyntheticPodContext(msgspec.Struct, frozen=True, kw_only=True):
    """The families, tolerations and scheduler name used for synthetic pods."""

    families: Mapping[str, DeviceFamily]
    types: Mapping[str, tuple[str, ...]]
    tolerations: tuple[Toleration, ...]
    scheduler: str
    device_models: DeviceModelSelector | None = None
    plain: PlainDevices = PlainDevices()
    labels: Mapping[str, str] = {}

    @property
    def selector(self) -> DeviceModelSelector:
        """Return the selector of device models; by default HAMi's rules apply to every pod."""
        return self.device_models or DeviceModelSelector(DecodedInput(), self.families, "hami")

    def without_hami(self) -> "SyntheticPodContext":
        """Return the settings for pods that stay with the default scheduler."""
        if not self.selector.managed and not self.types:
            return self
        return replace(self, scheduler=DEFAULT_SCHEDULER, labels={WEBHOOK_LABEL: WEBHOOK_IGNORE})


def parse_query(text: str, making: SyntheticPodContext) -> HeadroomQuery:
    """Parse a value such as `gpu=1,gpumem=16384,cpu=4,memory=16Gi,type=A100`."""
    amounts: dict[str, Quantity] = {}
    device_type = ""
    for part in filter(None, (part.strip() for part in text.split(","))):
        word, sign, value = (piece.strip() for piece in part.partition("="))
        if not sign or not value:
            raise InvalidAskError(
                f"--ask {text}: expected NAME=AMOUNT, such as cpu=4; got {part!r}."
            )
        if word == TYPE:
            device_type = value
        else:
            amounts[_resource(word, text, making)] = _amount(value, part, text)
    if not amounts:
        raise InvalidAskError(
            f"--ask {text!r} requests no resources; use for example cpu=4,memory=16Gi."
        )
    title = text.replace(",", " ")
    rows = _plain_rows(device_type, making)
    if rows:
        query = build_query(text, "Given", title, amounts, making.without_hami(), annotations={})
        return replace(query, rows=rows)
    annotations = _type_annotations(device_type, text, making) if device_type else {}
    return build_query(text, "Given", title, amounts, making, annotations=annotations)


def _plain_rows(device_type: str, making: SyntheticPodContext) -> frozenset[int]:
    """Return the rows with plain accelerators of this type, unless a HAMi type matches too."""
    word = device_type.lower()
    if not word or any(word in name.lower() for types in making.types.values() for name in types):
        return frozenset()
    matching = (rows for each, rows in making.plain.units.items() if word in each.type.lower())
    return frozenset().union(*matching)


def build_query(
    name: str,
    source: Source,
    text: str,
    amounts: Mapping[str, Quantity],
    making: SyntheticPodContext,
    *,
    annotations: Mapping[str, str],
) -> HeadroomQuery:
    """Return the query for a single-container pod, after admission."""
    requests = tuple(sorted(amounts.items()))
    limits = tuple(pair for pair in requests if pair[0] not in NATIVE_NAMES)
    pod = Pod(
        namespace=_NAMESPACE,
        name=display_names.slug(name),
        uid=f"ask {name}",
        spec=PodSpec(
            containers=(Container(name="main", requests=requests, limits=limits),),
            tolerations=making.tolerations,
            scheduler_name=making.scheduler,
        ),
        labels=making.labels,
        annotations=annotations,
    )
    selector = making.selector
    if making.types and not making.labels and selector.opts_out(pod):
        # The namespace is a placeholder, so its labels must not keep the pod from HAMi.
        pod = replace(pod, spec=replace(pod.spec, scheduler_name=selector.hami_scheduler))
    result = selector.admit(pod)
    if isinstance(result, Rejection):
        return HeadroomQuery(name=name, source=source, text=text, pod=pod, denied=result.text)
    return HeadroomQuery(name=name, source=source, text=text, pod=result, is_nobodys=True)


def tolerations(ledger: Ledger, plain_rows: frozenset[int] = frozenset()) -> tuple[Toleration, ...]:
    """Return tolerations for the taints of device nodes.

    Kubernetes' own taints, such as not-ready, are not tolerated.
    """
    rows = {
        row
        for columns in ledger.devices.values()
        for row in range(ledger.count)
        if columns.inventory[row] >= 0
    }
    sets = {int(ledger.taintset[row]) for row in rows | plain_rows}
    taints = {taint for code in sets for taint in ledger.taintsets.values[code]}
    return tuple(
        Toleration(key=taint.key, operator="Equal", value=taint.value, effect=taint.effect)
        for taint in sorted(taints, key=lambda taint: (taint.key, taint.value, taint.effect))
        if taint.effect in BLOCKING_EFFECTS and "kubernetes.io/" not in taint.key
    )


def _resource(word: str, text: str, making: SyntheticPodContext) -> str:
    if word in NATIVE_NAMES or "/" in word or word.startswith("hugepages-"):
        return word
    managed = {name for each in making.families.values() for name in each.resource_names()}
    present = {each.resource for each in making.plain.units}
    known = sorted(managed | present)
    found = [name for name in known if display_names.short_name(name) == word]
    # Several vendors use the name `gpu`: prefer the cluster's own devices, then NVIDIA.
    in_use = {name for family in making.types for name in making.families[family].resource_names()}
    found = (
        [name for name in found if name in in_use or name in present]
        or [name for name in found if name.startswith("nvidia.com/")]
        or found
    )
    if len(found) == 1:
        return found[0]
    if found:
        raise InvalidAskError(f"--ask {text}: {word} is ambiguous; use {' or '.join(found)}.")
    choice = [
        CPU,
        MEMORY,
        EPHEMERAL_STORAGE,
        TYPE,
        *dict.fromkeys(map(display_names.short_name, known)),
    ]
    close = closest_match(word, choice)
    hint = f" Did you mean {close}?" if close else f" Known names: {', '.join(choice)}."
    raise InvalidAskError(f"--ask {text}: unknown resource {word}.{hint}")


def _amount(value: str, part: str, text: str) -> Quantity:
    try:
        amount = parse(value)
    except MalformedQuantityError as error:
        raise InvalidAskError(f"--ask {text}: {part}: {error}") from error
    if amount.nano < 0:
        raise InvalidAskError(f"--ask {text}: {part} must not be negative.")
    return amount


def _type_annotations(value: str, text: str, making: SyntheticPodContext) -> dict[str, str]:
    """Return the annotations that restrict a pod to device types containing `value`."""
    for family, types in making.types.items():
        matching = tuple(name for name in types if value.lower() in name.lower())
        if matching:
            others = tuple(name for name in types if name not in matching)
            portion = DevicePortion(types=matching, other_types=others)
            spelling = making.families[family].spell(portion)
            if isinstance(spelling, Rejection):
                raise InvalidAskError(f"--ask {text}: {spelling.text}.")
            return dict(spelling.annotations)
    known = sorted(name for types in making.types.values() for name in types)
    known += dict.fromkeys(each.type for each in making.plain.units)
    there = f"available types: {', '.join(known)}" if known else "the input has no devices"
    raise InvalidAskError(f"--ask {text}: no device type contains {value!r}; {there}.")
