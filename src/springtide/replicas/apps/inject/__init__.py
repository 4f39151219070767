"""Adds the sidecar to a workload among other manifests. This package does no I/O.

It adds only the container and its configuration. The hooks, the other objects and the checks are
those of `springtide.replicas.apps.manifests`.
"""
