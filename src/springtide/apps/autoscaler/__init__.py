"""The node autoscaler. `server` runs it, and `controller` is its loop."""
