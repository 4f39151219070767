"""Finds out whether Kueue passes the label of a booking on to the pods of its job."""

from collections.abc import Callable, Iterable
from typing import Final

import msgspec

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.base import kueue_keys
from springtide.base.annotations import BOOKING_LABEL
from springtide.base.errors import SpringtideError
from springtide.edge.cluster import NotFoundError, NotServedError, TypedResource
from springtide.model.capacity_request import ProvisioningRequest
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.kueue.provisioning import config_name, selected_details

AGE_S_MAX: Final = 60.0
"""A check is read again after this long."""
READS_PER_LOOP_MAX: Final = 16


class Steering(msgspec.Struct, frozen=True, kw_only=True):
    """Whether the pods of a request would select its label.

    Only if its user may have asked for that in vain is there an `obstacle`.
    """

    selects_label: bool = False
    obstacle: str = ""


class AdmissionChecks:
    def __init__(self, context: AutoscalerContext) -> None:
        self._context = context
        self._known: dict[str, tuple[Steering, float]] = {}

    async def sync(self, requests: Iterable[ProvisioningRequest], now_s: float) -> None:
        """Read the checks of these requests."""
        names = set(map(_check_name, requests)) - {""}
        self._known = {
            name: entry
            for name, entry in self._known.items()
            if name in names and now_s < entry[1] + AGE_S_MAX
        }
        for name in sorted(names - self._known.keys())[:READS_PER_LOOP_MAX]:
            self._known[name] = await self._inspect(name), now_s

    def steering(self, request: ProvisioningRequest) -> Steering:
        known = self._known.get(_check_name(request))
        return known[0] if known else Steering()

    async def _inspect(self, check: str) -> Steering:
        try:
            config = await self._read("AdmissionCheck", check, config_name)
            selected = await self._read("ProvisioningRequestConfig", config, selected_details)
        except SpringtideError as error:
            return Steering(obstacle=f"its AdmissionCheck cannot be read ({error})")
        return Steering(selects_label=selected.get(BOOKING_LABEL) == BOOKING_LABEL)

    async def _read[T](self, kind: str, name: str, decode: Callable[[msgspec.Raw], T]) -> T:
        def resource(version: str) -> TypedResource[T]:
            plural, group = f"{kind.lower()}s", kueue_keys.GROUP
            api = ApiResource(kind=kind, plural=plural, group=group, versions=(version,))
            return TypedResource(api, decode)

        try:
            return await self._context.cluster.read(resource("v1beta2"), name)
        except NotFoundError, NotServedError:
            return await self._context.cluster.read(resource("v1beta1"), name)


def _check_name(request: ProvisioningRequest) -> str:
    """Kueue names a request after its Workload, its check and its attempt."""
    owner = request.owner
    if owner is None or owner.kind != "Workload" or not request.name.startswith(f"{owner.name}-"):
        return ""
    name = request.name[len(owner.name) + 1 :].rpartition("-")[0]
    return name if name[:1].isalnum() else ""
