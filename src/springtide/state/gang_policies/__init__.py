"""Jobs and nodes in the form that the gang scheduler's policies read."""
