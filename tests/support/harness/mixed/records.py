"""What happened to each machine and pod. Times count from the start of a run."""

from dataclasses import dataclass, field

from tests.support.harness.mixed.pools import Pool, Shape


@dataclass
class Machine:
    name: str
    pool: Pool
    bought_s: int
    joins_s: int
    registers_s: int
    removed_s: int | None = None
    has_joined: bool = False
    has_card: bool = False
    was_used: bool = False
    shapes: list[Shape] = field(default_factory=list)
    """Of the pods that run on it now."""

    @property
    def card_id(self):
        return f"GPU-{self.name}-0"


@dataclass
class Pod:
    name: str
    app: str
    shape: Shape
    created_s: int
    duration_s: int | None
    """None for a replica of a service."""
    node: str = ""
    pending_s: int = 0
    beside_card_s: int = 0
    """How long it was pending while a registered card had room for it."""
    beside_allowed_card_s: int = 0
    """The part of that time in which its annotations allowed such a card."""

    def is_complete(self, now_s):
        if not self.node or self.duration_s is None:
            return False
        return now_s >= self.created_s + self.pending_s + self.duration_s
