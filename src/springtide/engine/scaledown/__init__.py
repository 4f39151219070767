"""Scale-down decisions: which nodes are unneeded, and which of those may be deleted now.

The rules and reasons are Cluster Autoscaler's. In addition, utilization counts device memory and
cores, budgets apply as in the Eviction API, and gangs and stateful replicas are never evicted. Pods
must fit elsewhere device by device, in every order, and without losing device memory.
"""
