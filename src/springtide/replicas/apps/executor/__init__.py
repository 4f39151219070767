"""Executor service: scales a workload without a HorizontalPodAutoscaler.

`driver` runs the state machine of `replicas.engine.executor` with the desired state from Prometheus
or the store, and performs its actions through one of `replicas.executors`.
"""
