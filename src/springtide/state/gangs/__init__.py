"""Which pods form a gang, and the topology that it needs."""
