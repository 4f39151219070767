"""Settings of the device scheduler. String values use the syntax of HAMi's flags."""

from collections.abc import Mapping

import msgspec

from springtide.engine.devices import handshake

MINUTE_S = 60.0


class DeviceSchedulerSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Settings of one scheduler process. Times are in seconds.

    - `scheduler_name`: set on pods that request devices, unless empty.
    - `node_selector`: labels of the HAMi nodes to manage.
    - `lock_timeout_s`: lifetime of a node lock.
    - `lock_wait_s`, `single_wait_s`: how long gang members and other pods wait for the lock.
    - `reservation_timeout_s`: lifetime of a reservation that is not bound.
    - `writes_at_bind`: annotate the pod during bind instead of filter.
    - `annotates_in_binding`: with `writes_at_bind`, let the Binding carry the annotations.
    - `records_success`: record events for successful filter and bind calls too.
    - `handshake_again_s`: minimum interval between handshake requests.
    - `utc_offset_s`: offset of the local time in which handshakes are written.
    - `leaves_choice`: filter returns all feasible nodes, and bind makes the reservation.
    - `evicts`: evict lower-priority pods to free devices.
    - `unsupported_resources`: resources that are not allocated, each with the section of its unknown vendor.
    """

    scheduler_name: str = ""
    forces_default_scheduler: bool = True
    node_selector: Mapping[str, str] = {}
    lock_timeout_s: float = 5 * MINUTE_S
    lock_wait_s: float = 28.0
    single_wait_s: float = 28.0
    reservation_timeout_s: float = 10 * MINUTE_S
    writes_at_bind: bool = False
    annotates_in_binding: bool = False
    records_success: bool = True
    handshake_timeout_s: float = handshake.TIMEOUT_S
    handshake_again_s: float = 15.0
    utc_offset_s: int = 0
    leaves_choice: bool = False
    evicts: bool = False
    unsupported_resources: Mapping[str, str] = {}
