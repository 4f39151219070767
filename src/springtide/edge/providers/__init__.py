"""Cloud providers of the autoscaler. `port` is the interface that they implement."""
