"""The Queue record: a tenant's claim on the cluster."""

from typing import Final

import msgspec

from springtide.model.resources import Amounts

ROOT_QUEUE: Final = "root"


class Queue(msgspec.Struct, frozen=True, kw_only=True):
    """A Volcano queue.

    `guarantee` is kept free for it, `deserved` is lent to others while it is unused, and
    `capability` is its upper limit. The rest is divided by `priority`, then by `weight`.
    """

    name: str
    parent: str = ROOT_QUEUE
    weight: int = 1
    priority: int = 0
    guarantee: Amounts = {}
    deserved: Amounts = {}
    capability: Amounts = {}
    is_reclaimable: bool = True
    is_open: bool = True
