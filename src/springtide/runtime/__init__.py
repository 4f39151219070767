"""Infrastructure that all servers share: lifecycle, health probes, leader election and events."""
