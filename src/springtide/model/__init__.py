"""The cluster model: immutable records and columnar state, without I/O or policy.

`wire` decodes pods, nodes, devices, node groups and device profiles into these records. `ledger`
tracks resource usage in NumPy columns with an append-only change log. `pod_label_index` and
`affinity_scores` index its pods for inter-pod constraints. `overlay` makes speculative changes to a
ledger with nested `fork`, `revert` and `commit`.
"""
