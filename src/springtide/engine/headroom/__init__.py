"""Headroom: how many more pods of a class fit each node, and what limits them.

`compute` uses `vectorized` if placements are node-local, and otherwise places one pod at a time.
`exact` covers devices that a family cannot evaluate from columns. All paths give the result of
sequential placement and leave the ledger unchanged.
"""

from springtide.engine.headroom.compute import ClassHeadroom, compute_headroom

__all__ = ["ClassHeadroom", "compute_headroom"]
