"""The gang scheduling cycle: all-or-nothing placement, fault recovery and return to previous nodes.

Start at `cycle.py`, which lists the steps of a cycle. A `GangPolicy` chooses the nodes of one job.
"""
