"""Wire and storage formats for stateful replicas."""
