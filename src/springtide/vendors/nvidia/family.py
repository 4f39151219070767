"""The `DeviceFamily` implementation for NVIDIA GPUs."""

from collections.abc import Hashable, Mapping

import numpy as np
import numpy.typing as npt

from springtide.engine.devices.checks import rejection_of_codes
from springtide.engine.devices.family import (
    AdmissionAdditions,
    DeviceHeadroom,
    DevicePortion,
    DeviceRegistration,
    DeviceResults,
    PodResources,
)
from springtide.engine.devices.fast_filter import FastFilter
from springtide.engine.devices.order import SPREAD
from springtide.engine.devices.reducible_requests import ReducibleRequest
from springtide.model.columns import Rows
from springtide.model.device import Allocation, Device, DeviceShare, DeviceView, Inventory
from springtide.model.device_columns import DeviceColumns
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resources import AmountList
from springtide.vendors.nvidia import codec, fast_filter, fit, headroom, quota, vector
from springtide.vendors.nvidia.admission import additions_of, admit_spec
from springtide.vendors.nvidia.config import FAMILY_NAME, NvidiaConfig
from springtide.vendors.nvidia.detail import detail_of
from springtide.vendors.nvidia.pod_resources import (
    portion_of,
    reducible_requests_of,
    to_pod_resources,
)
from springtide.vendors.nvidia.request import ANNOTATIONS, NvidiaPodRequest, parse_pod_request
from springtide.vendors.nvidia.usage import shares_of


class Nvidia:
    """See `DeviceFamily` for the methods' contracts."""

    def __init__(
        self,
        config: NvidiaConfig | None = None,
        *,
        node_policy: str = "binpack",
        device_policy: str = "spread",
        is_strict: bool = False,
    ) -> None:
        """`is_strict` reproduces HAMi's placement quirks."""
        self.config = NvidiaConfig() if config is None else config
        self._node_policy = node_policy
        self._device_policy = device_policy
        self._is_strict = is_strict

    @property
    def name(self) -> str:
        return FAMILY_NAME

    def resource_names(self) -> frozenset[str]:
        return self.config.names

    def relevant_annotations(self) -> frozenset[str]:
        return ANNOTATIONS

    def inventory(self, node: Node) -> Inventory | Rejection | None:
        return codec.inventory_of(node)

    def registrations(self) -> tuple[DeviceRegistration, ...]:
        """Return the registration keys. The NVIDIA plugin never replies to the handshake."""
        return (
            DeviceRegistration(
                common_word=FAMILY_NAME,
                annotations=(codec.REGISTER, codec.PAIR_SCORES, codec.DEVICE_CORDON),
                handshake=codec.HANDSHAKE,
                count=self.config.count_name,
                is_counted=True,
                has_stock_plugin=True,
                counts_slots=True,
            ),
        )

    def written_annotations(self) -> frozenset[str]:
        return codec.WRITTEN

    def additions(self, pod: Pod) -> AdmissionAdditions:
        return additions_of(pod, self.config)

    def admit(self, pod: Pod) -> PodSpec | Rejection:
        return admit_spec(pod.spec, self.config)

    def parse_pod_request(self, pod: Pod) -> NvidiaPodRequest | Rejection | None:
        return parse_pod_request(
            pod,
            self.config,
            node_policy=self._node_policy,
            device_policy=self._device_policy,
            is_strict=self._is_strict,
        )

    def to_resources(self, portion: DevicePortion) -> PodResources | Rejection:
        return to_pod_resources(portion, self.config)

    def portion(self, ask: Hashable, device: Device) -> DevicePortion | None:
        return portion_of(_narrow(ask), device)

    def reducible_requests(self, pod: Pod) -> tuple[ReducibleRequest, ...]:
        return reducible_requests_of(pod, self.config)

    def headroom(self, ask: Hashable, columns: DeviceColumns, rows: Rows) -> DeviceHeadroom:
        return headroom.compute_headroom(_narrow(ask), columns, rows)

    def evaluate(self, ask: Hashable, columns: DeviceColumns, rows: Rows) -> DeviceResults:
        return vector.evaluate(_narrow(ask), columns, rows)

    def fast_filter(self, ask: Hashable) -> FastFilter | None:
        return fast_filter.build_fast_filter(_narrow(ask))

    def rejection(self, ask: Hashable, codes: npt.NDArray[np.uint8]) -> Rejection:
        _narrow(ask)
        return rejection_of_codes(FAMILY_NAME, codes)

    def scores(
        self,
        ask: Hashable,
        columns: DeviceColumns,
        rows: Rows,
        *,
        loads: npt.NDArray[np.float32],
    ) -> npt.NDArray[np.float32]:
        return -loads if _narrow(ask).node_policy == SPREAD else loads

    def place(
        self, ask: Hashable, view: DeviceView, *, ranks: tuple[int, ...] = ()
    ) -> Allocation | Rejection:
        return fit.place(_narrow(ask), view, ranks=ranks)

    def shares(self, allocation: Allocation, inventory: Inventory) -> tuple[DeviceShare, ...]:
        return shares_of(allocation, inventory)

    def quota_factors(self) -> Mapping[str, int]:
        return quota.factors_of(self.config)

    def charges(self, allocation: Allocation) -> AmountList:
        return quota.charges_of(allocation, self.config)

    def declared_charges(self, pod: Pod) -> AmountList:
        return quota.explicit_usage(pod, self.config, is_strict=self._is_strict)

    def max_charges(self, ask: Hashable, columns: DeviceColumns) -> AmountList:
        return quota.max_usage(_narrow(ask), columns, config=self.config)

    def with_quota(self, ask: Hashable, left: Mapping[str, int]) -> NvidiaPodRequest:
        return quota.with_allowance(_narrow(ask), left, config=self.config)

    def encode(self, allocation: Allocation, *, at_s: int | None = None) -> dict[str, str]:
        del at_s
        return codec.encode(allocation)

    def decode(self, pod: Pod) -> Allocation | Rejection | None:
        return codec.decode(pod, self.config, is_strict=self._is_strict)

    def detail(self, ask: Hashable, inventory: Inventory, refusal: Rejection) -> str:
        return detail_of(_narrow(ask), inventory, refusal)


def _narrow(request: Hashable) -> NvidiaPodRequest:
    assert isinstance(request, NvidiaPodRequest)
    return request
