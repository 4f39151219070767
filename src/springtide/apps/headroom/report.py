"""The headroom report, from which every output format is rendered.

Its JSON form (`springtide.io/v1alpha1`, kind `Headroom`) is public.
"""

from typing import Literal

import msgspec

from springtide.state.reporting.sections import GangPlaces, InputReport, ProblemReport

Source = Literal["Given", "Pods", "Ladder"]


class LimitReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A reason for rejecting the next pod, with the number of nodes and devices affected.

    `devices` is 0 for node-level reasons. `is_lasting` means that it also applies to empty nodes.
    """

    reason: str
    nodes: int
    devices: int = 0
    is_lasting: bool = False


class PoolRoom(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """How many more pods of one shape fit in a pool: the largest gang that can start.

    `nodes` counts the nodes that fit at least one, and `on_one_node` is the maximum on a single
    node.
    """

    pool: str
    more: int
    nodes: int
    on_one_node: int
    limits: tuple[LimitReport, ...] = ()


class AskReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pod shape and how many more such pods fit now.

    `workloads` use this shape; `running` and `waiting` count their pods. `more` pods fit at once,
    which is a lower bound if `is_at_least`. `node` fits the most, `on_one_node`. `denied` explains
    why such a pod cannot be created. A standard size has a `device` type and a `portion`: a fraction
    such as `1/4`, or a count.
    """

    name: str
    source: Source
    text: str
    requests: dict[str, str]
    workloads: tuple[str, ...] = ()
    running: int = 0
    waiting: int = 0
    more: int = 0
    is_at_least: bool = False
    nodes: int = 0
    on_one_node: int = 0
    node: str = ""
    pools: tuple[PoolRoom, ...] = ()
    limits: tuple[LimitReport, ...] = ()
    denied: str = ""
    device: str = ""
    portion: str = ""


class DevicesReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The devices of one type in a pool, and their usage.

    `unused` are what `usage` calls idle, and `unhealthy` what it calls unavailable: they are out of
    order, on a node that is not ready, or free on a cordoned node. `free_memory` is a histogram of
    the available ones by free memory: none, up to 1/4, 1/2, 3/4, less than all, and all.
    """

    family: str
    type: str
    devices: int
    unused: int
    unhealthy: int
    memory_mib: int
    memory_used_mib: int
    cores: int
    cores_used: int
    slots: int
    slots_used: int
    free_memory: tuple[int, ...]


class PoolReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pool of nodes and its devices by type."""

    name: str
    nodes: int
    devices: tuple[DevicesReport, ...] = ()


class QueueRoom(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """How many more whole devices a queue of Kueue or Volcano can start now, in one flavor.

    `can_start` is the lesser of `quota_left`, which is null without a limit, and what `fits` the
    queue's nodes. Queues compete for those nodes. `problem` is why the queue admits nothing.
    """

    system: str
    queue: str
    flavor: str = ""
    resource: str
    used: int
    quota_left: int | None
    fits: int
    can_start: int
    problem: str = ""


class HeadroomReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `springtide headroom`.

    `pools_by` is `group`, `devices` or a label. `asks_left_out` counts the pod shapes beyond
    `--max-shapes`. `gangs` are the pending gangs.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["Headroom"] = "Headroom"
    summary: str
    pools_by: str
    asks: tuple[AskReport, ...]
    asks_left_out: int = 0
    pools: tuple[PoolReport, ...]
    gangs: tuple[GangPlaces, ...] = ()
    problems: tuple[ProblemReport, ...] = ()
    input: InputReport
    queues: tuple[QueueRoom, ...] = ()
