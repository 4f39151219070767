"""The sizes, the timers and the crash of one tide."""

import math
import random
from enum import StrEnum

import msgspec

EXECUTOR = "replicas-executor-llm"
SERVERS = ("gang", "autoscaler", "extender", EXECUTOR, "replicas-guard")
NODE_GPUS = 8
DEFAULT_SCALE_DOWN_DELAY_S = 600
FAILOVER_S = 25
"""A killed server's Lease expires, and its successor starts. Real timers are longer than that."""


class Moment(StrEnum):
    SCALED_OUT = "the new replicas exist"
    MAKING_ROOM = "training is evicted, or a node is bought"
    PEAK = "all replicas serve"
    DRAINING = "a replica drains"


class Scenario(msgspec.Struct, frozen=True, kw_only=True):
    """The defaults are the example's sizes. A rank takes a whole node."""

    can_buy: bool
    has_hold: bool = False
    """Whether `return-hold` is added to the example's settings."""
    ranks: int = 2
    replica_gpus: int = 4
    peak_replicas: int = 3
    stop_s: int = 1
    """How long an evicted rank takes to exit."""
    linger_s: int = 3
    """How long the last stream of a draining replica lasts."""
    killed: str = ""
    is_upgraded: bool = False
    """Whether the chart and its servers begin as the previous release."""
    is_rolled_back: bool = False
    """Whether they begin so, are upgraded before the peak, and return to that release."""
    moment: Moment = Moment.PEAK
    """When that server is killed or the release changes, and a second pod asks for a shared card."""

    @property
    def peak_nodes(self) -> int:
        """The nodes that inference needs beyond its first."""
        return math.ceil(self.peak_replicas * self.replica_gpus / NODE_GPUS) - 1

    @property
    def max_nodes(self) -> int:
        if self.can_buy:
            # There is room for a node too many, so that the checker can see such a purchase.
            return 1 + self.ranks + self.peak_nodes + 1
        return 1 + self.ranks

    @property
    def eviction_delay_s(self) -> int:
        if self.can_buy and (self.killed, self.moment) == ("autoscaler", Moment.SCALED_OUT):
            return 6 + FAILOVER_S
        return 6

    @property
    def boot_s(self) -> int:
        return self.eviction_delay_s + 4 if self.can_buy else 1

    @property
    def outlasts_scale_down(self) -> bool:
        """Without a hold, an evicted job keeps its empty nodes only through a short peak."""
        return self.can_buy or self.has_hold

    @property
    def scale_down_delay_s(self) -> int:
        if not self.outlasts_scale_down:
            return DEFAULT_SCALE_DOWN_DELAY_S
        delay_s = 8
        if self.killed == "gang":
            delay_s += FAILOVER_S
        return delay_s


def generate(seed: int, *, can_buy: bool) -> Scenario:
    """Any five seeds in a row kill each server once."""
    rng = random.Random(f"{seed} {can_buy}")
    # In a full pool, each of these peaks leaves one of training's nodes empty.
    sizes = [(2, 8, 2), (2, 4, 3), (2, 4, 4), (3, 4, 3), (3, 8, 3)]
    ranks, replica_gpus, peak_replicas = rng.choice(sizes)
    return Scenario(
        can_buy=can_buy,
        has_hold=not can_buy,
        ranks=ranks,
        replica_gpus=replica_gpus,
        peak_replicas=peak_replicas,
        stop_s=rng.randint(1, 5),
        linger_s=rng.randint(2, 6),
        killed=SERVERS[(seed - 1) % len(SERVERS)],
        moment=rng.choice(list(Moment)),
    )
