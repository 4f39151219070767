"""Configuration files for stateful replicas."""
