"""The HTTP server of the simulation service, which never modifies a cluster.

`server` wires the parts together. A request passes through `access`, `middleware` and `handlers`,
then `dispatch` runs it on a work queue against `sessions`. `profile_informer` and `live_nodes`
cache cluster objects.
"""
