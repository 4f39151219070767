"""Chooses the cheapest mix of nodes across groups.

`model` turns pods and groups into a numeric `problem`. `search` packs it and `bound` proves how far
from the optimum that can be, both with HiGHS. `planner` and `replacement` have the placement engine
verify the result. Import these modules only when they are needed, because HiGHS is slow to load.
"""
