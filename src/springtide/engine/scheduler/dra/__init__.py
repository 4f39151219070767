"""Dynamic Resource Allocation (DRA), as in kube-scheduler 1.38.

`pod_claims` and `extended_resources` find a pod's claims, and `requests` prepares them. `pools` and
`pool_index` turn ResourceSlices into the devices of each node. `search` allocates depth first in
kube-scheduler's order, so it picks the same devices, and `evaluator` caches its results.
`states` lets all nodes whose devices are in the same state share one search. `shortfall` finds out
why a search fails.
"""
