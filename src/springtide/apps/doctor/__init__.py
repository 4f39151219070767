"""`springtide doctor`: read-only checks of a cluster, before or after installation.

`run` reads the cluster through `probes`. `device_checks` and `installation_checks` evaluate what it read.
"""
