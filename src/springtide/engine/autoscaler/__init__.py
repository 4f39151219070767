"""The decisions of the node autoscaler that span loops: readiness, health, backoff and repairs."""
