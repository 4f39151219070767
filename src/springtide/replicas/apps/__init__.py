"""Servers and tools for stateful replicas."""
