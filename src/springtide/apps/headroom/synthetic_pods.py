"""Builds the synthetic pods for `--requests` and the ladder."""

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
from springtide.base.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY, NATIVE_NAMES, short_name
from springtide.base.suggestions import closest_match
from springtide.base.taints import BLOCKING_EFFECTS, Toleration
from springtide.engine.devices.family import DeviceFamily, DevicePortion
from springtide.model.ledger import Ledger
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.state.devices.models import WEBHOOK_IGNORE, WEBHOOK_LABEL, DeviceModelSelector
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER

TYPE: Final = "type"
_NAMESPACE: Final = "default"


class InvalidAskError(SpringtideError):
    """An `--requests` value is empty, malformed or names an unknown resource or type."""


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

    def without_hami(self) -> SyntheticPodContext:
        """Return the settings for pods that stay with the default scheduler."""
        if not self.selector.managed and not self.types:
            return self
        return replace(self, scheduler=DEFAULT_SCHEDULER, labels={WEBHOOK_LABEL: WEBHOOK_IGNORE})


def parse_query(text: str, context: SyntheticPodContext) -> HeadroomQuery:
    """Parse a value such as `gpu=1,gpumem=16384,cpu=4,memory=16Gi,type=A100`."""
    amounts: dict[str, Quantity] = {}
    device_type = ""
    for part in filter(None, (part.strip() for part in text.split(","))):
        name, sign, value = (piece.strip() for piece in part.partition("="))
        if not sign or not value:
            raise InvalidAskError(
                f"--requests {text}: expected NAME=AMOUNT, such as cpu=4; got {part!r}."
            )
        if name == TYPE:
            device_type = value
        else:
            amounts[_resource(name, text, context)] = _amount(value, part, text)
    if not amounts:
        raise InvalidAskError(
            f"--requests {text!r} requests no resources; use for example cpu=4,memory=16Gi."
        )
    title = text.replace(",", " ")
    rows = _plain_rows(device_type, context)
    if rows:
        query = build_query(text, "Given", title, amounts, context.without_hami(), annotations={})
        return replace(query, rows=rows)
    annotations = _matching_annotations(device_type, text, context) if device_type else {}
    return build_query(text, "Given", title, amounts, context, annotations=annotations)


def _plain_rows(device_type: str, context: SyntheticPodContext) -> frozenset[int]:
    """Return the rows with plain accelerators of this type, unless a HAMi type matches too."""
    needle = device_type.lower()
    if not needle or any(
        needle in name.lower() for types in context.types.values() for name in types
    ):
        return frozenset()
    return frozenset().union(
        *(rows for name, rows in context.plain.types if needle in name.lower())
    )


def build_query(
    name: str,
    source: Source,
    text: str,
    amounts: Mapping[str, Quantity],
    context: SyntheticPodContext,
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
            tolerations=context.tolerations,
            scheduler_name=context.scheduler,
        ),
        labels=context.labels,
        annotations=annotations,
    )
    selector = context.selector
    if context.types and not context.labels and selector.opts_out(pod):
        # The namespace is a placeholder, so its labels must not keep the pod from HAMi.
        pod = replace(pod, spec=replace(pod.spec, scheduler_name=selector.hami_scheduler))
    result = selector.admit(pod)
    if isinstance(result, Rejection):
        return HeadroomQuery(name=name, source=source, text=text, pod=pod, denied=result.text)
    return HeadroomQuery(name=name, source=source, text=text, pod=result, is_synthetic=True)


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


def _resource(written: str, text: str, context: SyntheticPodContext) -> str:
    if written in NATIVE_NAMES or "/" in written or written.startswith("hugepages-"):
        return written
    managed = {name for family in context.families.values() for name in family.resource_names()}
    present = {accelerator.resource for accelerator in context.plain.units}
    present.update(resource for _, resource in context.plain.dra_units)
    known = sorted(managed | present)
    matches = [name for name in known if short_name(name) == written]
    # Several vendors use the name `gpu`: prefer the cluster's own devices, then NVIDIA.
    in_use = {
        name for family in context.types for name in context.families[family].resource_names()
    }
    matches = (
        [name for name in matches if name in in_use or name in present]
        or [name for name in matches if name.startswith("nvidia.com/")]
        or matches
    )
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise InvalidAskError(
            f"--requests {text}: {written} is ambiguous; use {' or '.join(matches)}."
        )
    choices = [
        CPU,
        MEMORY,
        EPHEMERAL_STORAGE,
        TYPE,
        *dict.fromkeys(map(short_name, known)),
    ]
    close = closest_match(written, choices)
    hint = f" Did you mean {close}?" if close else f" Known names: {', '.join(choices)}."
    raise InvalidAskError(f"--requests {text}: unknown resource {written}.{hint}")


def _amount(value: str, part: str, text: str) -> Quantity:
    try:
        amount = parse(value)
    except MalformedQuantityError as error:
        reason = f'"{value}" is not a quantity; use a value such as 500m or 16Gi.'
        raise InvalidAskError(f"--requests {text}: {reason}") from error
    if amount.nano < 0:
        raise InvalidAskError(f"--requests {text}: {part} must not be negative.")
    return amount


def _matching_annotations(value: str, text: str, context: SyntheticPodContext) -> dict[str, str]:
    """Return the annotations that restrict a pod to device types containing `value`."""
    for family, types in context.types.items():
        matching = tuple(name for name in types if value.lower() in name.lower())
        if matching:
            return type_annotations(context.families[family], matching, types, text)
    known = sorted(name for types in context.types.values() for name in types)
    known += dict.fromkeys(name for name, _ in context.plain.types)
    available = f"available types: {', '.join(known)}" if known else "the input has no devices"
    raise InvalidAskError(f"--requests {text}: no device type contains {value!r}; {available}.")


def type_annotations(
    family: DeviceFamily, wanted: tuple[str, ...], types: tuple[str, ...], text: str
) -> dict[str, str]:
    """Return the annotations that select the `wanted` among the family's `types`."""
    others = tuple(name for name in types if name not in wanted)
    resources = family.to_resources(DevicePortion(types=wanted, other_types=others))
    if isinstance(resources, Rejection):
        raise InvalidAskError(f"--requests {text}: {resources.text}.")
    return dict(resources.annotations)
