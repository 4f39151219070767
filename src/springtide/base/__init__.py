"""Primitives shared by all other packages.

Exact Kubernetes quantities, resource and label names, selectors, taints and tolerations, the
`Clock` and `Rng` protocols, and the base exception. Everything is an immutable record or a pure
function. Matching is tested against results recorded from kube-scheduler.
"""
