"""Vastai accelerators, allocated by slot as whole cards or as single dies.

The dies of one card (AIC) share a `network`, and a pod's dies come from as few cards as possible.
"""

from collections.abc import Iterator
from itertools import chain

from msgspec.structs import replace

from springtide.engine.devices import checks
from springtide.engine.devices.networks import locality, nearest
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_checks import (
    IdCheck,
    ScalarCheck,
    SlotCheck,
    StandardTrial,
)
from springtide.engine.devices.standard_fit import StandardFit
from springtide.engine.devices.standard_request import (
    ChipConfig,
    ChipRequest,
    SlotRequest,
)
from springtide.engine.devices.trial import PERCENT
from springtide.model.device import (
    Device,
    DeviceView,
    Inventory,
)
from springtide.wire.hami import register
from springtide.wire.hami.codec import (
    AnnotationReader,
    HamiCodec,
)
from springtide.wire.hami.json_fields import elements, parse


def _decode(text: str) -> list[Device]:
    devices = register.decode(text)
    infos = [fields.nested("custominfo") for fields in elements(parse(text) or [], "")]
    cards = sorted({info.as_text("AIC") for info in infos} - {""})
    result = []
    for device, info in zip(devices, infos, strict=True):
        card, strategy = info.as_text("AIC"), info.as_text("DeviceStrategy")
        network = cards.index(card) if card else None
        attributes = (("strategy", strategy),) if card and strategy != "die" else ()
        result.append(replace(device, cores=PERCENT, network=network, attributes=attributes))
    return result


def _is_die(device: Device) -> bool:
    return device.network is not None and not device.attributes


def _has_dies(trial: StandardTrial) -> bool:
    """As in HAMi, the least preferred device decides for the whole node."""
    return _is_die(trial.devices[trial.last_order[0] if trial.last_order else 0])


class IdleCardCheck(ScalarCheck):
    """Under the `mutex` policy, the other dies of the card are unused too."""

    def applies(self) -> bool:
        return self.is_mutex

    def scalar(self, trial: StandardTrial, position: int) -> int:
        card = trial.devices[position].network
        busy = (
            device.network for device, used in zip(trial.devices, trial.slots, strict=True) if used
        )
        return checks.MUTEX_TAKEN if card is not None and _has_dies(trial) and card in busy else 0


class VastaiFit(StandardFit):
    device_checks = (IdCheck, SlotCheck, IdleCardCheck)
    has_bonus = True

    def select(
        self, request: ChipRequest, trial: StandardTrial, passing: Iterator[int]
    ) -> list[int]:
        if not _has_dies(trial):
            return super().select(request, trial, passing)
        return nearest(trial.devices, list(passing), request.count)

    def constant_bonus(self, inventory: Inventory) -> float | None:
        cards = {device.network for device in inventory.devices}
        requests = self.pod.all_requests()
        if all(map(_is_die, inventory.devices)) and all(request.count == 1 for request in requests):
            return len(requests)
        return 0.0 if cards == {None} else None

    def bonus(self, view: DeviceView, chosen: list[list[int]]) -> float:
        devices = view.inventory.devices
        has_cards = any(devices[position].attribute("strategy") for position in chain(*chosen))
        return 0.0 if has_cards else locality(devices, chosen)


class VastaiVa(StandardFamily):
    """Pods request a number of devices; memory and cores are not tracked."""

    name = "Vastai"
    title = "Vastai VA"
    section = "vastai"
    chips = (ChipConfig(common_word=name, count_name="vastaitech.com/va"),)
    has_stock_plugin = True
    reader = AnnotationReader("hami.io/node-va-register", _decode)
    handshake = "hami.io/node-handshake-va"
    codec = HamiCodec("hami.io/Vastai-devices")
    id_keys = ("vastaitech.com/use-gpuuuid", "vastaitech.com/nouse-gpuuuid")
    request_type = SlotRequest
    fit = VastaiFit
