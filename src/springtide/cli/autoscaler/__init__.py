"""`springtide autoscaler`."""
