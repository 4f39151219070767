"""The formats in which cloud providers and other autoscalers describe and request nodes."""
