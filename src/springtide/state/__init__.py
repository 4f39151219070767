"""Cluster state built from decoded objects: ledger, pod classes, node groups and pending pods."""
