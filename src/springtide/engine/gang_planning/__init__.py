"""Gang scheduling: at least a minimum number of pods is placed, or none.

`allocation` places gangs, `tally` counts their pods, and `shortfall` explains failures. The caller
supplies a `PlacementTarget`: the existing nodes, or a planner that can add more.
"""
