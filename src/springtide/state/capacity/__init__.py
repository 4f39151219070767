"""ProvisioningRequests and CapacityBuffers, as demand and as bookings."""
