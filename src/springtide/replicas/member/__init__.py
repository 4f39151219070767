"""The controller that runs in each member of a stateful workload."""
