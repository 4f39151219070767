"""Device families: pure implementations of `DeviceFamily`, one per accelerator vendor.

A family decodes node registrations, pod requests and allocations, and places pods on devices.
Families do not import each other; `state.registry` lists them.
"""
