"""The gang scheduler offline: one cycle on a dump, or a simulation over days."""
