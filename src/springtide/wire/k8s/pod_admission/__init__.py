"""The API server's admission of pods that do not exist yet, as in Kubernetes 1.38.

`manifests` is the entry point, and `plugins` has the order of the steps. Quotas and the toleration
of extended resources depend on the cluster's state, and are applied in `state`.
"""
