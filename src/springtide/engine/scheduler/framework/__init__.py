"""The filter plugins of kube-scheduler 1.38, vectorized over ledger rows.

`interface` defines a plugin: `prepare` (PreFilter) returns a check that evaluates any rows
(Filter). `framework` runs the plugins in upstream order and keeps the first rejection of each row
as a code and reason bits. Messages are formatted on demand. Plugins that depend on other nodes are
prepared again after every change.

Reasons and status codes match upstream exactly.
"""
