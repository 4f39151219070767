"""The gang scheduling cycle: all-or-nothing placement, fault recovery and return to previous nodes.

Start at `cycle.py`, which lists the steps of a cycle. A `GangPolicy` chooses the nodes of one job.
A *task* is a pod of a job, and a *row* is a node's index in the *ledger*, which counts what each
node has free. A job's *home* is the nodes that it last ran on. A *service* is a job whose
controller keeps its pods running, such as a Deployment. A *claim* is a `RoomClaim`.
"""
