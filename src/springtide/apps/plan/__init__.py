"""`springtide plan`: the offline scale-up planner.

`run` calls the engine on a `ClusterState`, and `compose` builds the versioned `report`.
"""
