"""Decodes Kueue's objects, in `v1beta2` and `v1beta1` alike.

Kueue serves only `v1beta2`, but older dumps and snapshots have `v1beta1`.

`schema` has the fields that are read, and `gates` the feature gates. `queues`, `workloads` and
`config` convert them, and `reader` collects an input's objects and works out what depends on a
malformed one.
"""
