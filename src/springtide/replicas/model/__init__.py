"""Data types of stateful replicas: members, policies, settings and status."""
