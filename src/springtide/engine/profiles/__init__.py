"""Verifies device profiles against the devices that nodes register.

`cache` holds nodes and profiles, and `matching` pairs them. `comparison` and `node_status` check
one node, and `status` summarizes a profile. `verification` is the state machine, which emits
`commands`.
"""
