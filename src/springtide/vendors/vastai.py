"""Vastai accelerators, allocated by slot as whole cards or as single dies.

The dies of one card (AIC) share a `network`, and a pod's dies come from as few cards as possible.
"""

from collections.abc import Iterator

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
    infos = [each.nested("custominfo") for each in elements(parse(text) or [], "")]
    cards = [
        each.as_text("AIC") if each.as_text("DeviceStrategy") == "die" else "" for each in infos
    ]
    numbers = {card: number for number, card in enumerate(sorted(set(cards) - {""}))}
    return [
        replace(device, cores=PERCENT, network=numbers.get(card))
        for device, card in zip(devices, cards, strict=True)
    ]


class IdleCardCheck(ScalarCheck):
    """Under the `mutex` policy, the other dies of the card are unused too."""

    def applies(self) -> bool:
        return self.is_mutex

    def scalar(self, trial: StandardTrial, position: int) -> int:
        card = trial.devices[position].network
        busy = (each.network for each, used in zip(trial.devices, trial.slots, strict=True) if used)
        return checks.MUTEX_TAKEN if card is not None and card in busy else 0


class VastaiFit(StandardFit):
    device_checks = (IdCheck, SlotCheck, IdleCardCheck)
    has_bonus = True

    def select(
        self, request: ChipRequest, trial: StandardTrial, passing: Iterator[int]
    ) -> list[int]:
        return nearest(trial.devices, list(passing), request.count)

    def constant_bonus(self, inventory: Inventory) -> float | None:
        cards = {device.network for device in inventory.devices}
        requests = self.pod.all_requests()
        if None not in cards and all(request.count == 1 for request in requests):
            return len(requests)
        return 0.0 if cards == {None} else None

    def bonus(self, view: DeviceView, chosen: list[list[int]]) -> float:
        return locality(view.inventory.devices, chosen)


class VastaiVa(StandardFamily):
    """Pods request a number of devices; memory and cores are not tracked."""

    name = "Vastai"
    title = "Vastai VA"
    section = "vastai"
    chips = (ChipConfig(word=name, count_name="vastaitech.com/va"),)
    has_stock_plugin = True
    reader = AnnotationReader("hami.io/node-va-register", _decode)
    handshake = "hami.io/node-handshake-va"
    codec = HamiCodec("hami.io/Vastai-devices")
    id_keys = ("vastaitech.com/use-gpuuuid", "vastaitech.com/nouse-gpuuuid")
    request_type = SlotRequest
    fit = VastaiFit
