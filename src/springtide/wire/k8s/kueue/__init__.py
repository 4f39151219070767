"""Decodes Kueue's objects, in `v1beta2` and `v1beta1` alike.

`schema` has the fields that are read. `queues`, `workloads` and `config` convert them, and `reader`
collects an input's objects and works out what depends on a malformed one.
"""
