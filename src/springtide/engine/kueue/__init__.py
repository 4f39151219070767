"""Kueue's admission, as of Kueue 0.21.

`quota` is the tree of cohorts and ClusterQueues, `requests` what a pod set is charged, `domains` the
room in a topology, and `preemption` the choice of victims. `flavors` combines them in the search for
one Workload, and `scheduler` admits Workloads in Kueue's order.

For those that are left, `doubts` finds what fair sharing could change, `remedies` what they lack,
`new_nodes` those that a scale-up may help, and `forecast` when they start.
"""
