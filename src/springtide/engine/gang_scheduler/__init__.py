"""The gang scheduling cycle: all-or-nothing placement, fault recovery and return to previous nodes.

`cycle.GangScheduler` keeps the state that outlives a cycle. Each cycle opens a `Session`, handles
faults and runs actions such as `allocate`, which leave the choice of nodes to a `GangPolicy`.
"""
