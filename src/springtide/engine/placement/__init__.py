"""Pod placement: filter plugins, device families, quotas and extenders combined.

`classes` groups interchangeable pods, `tables` caches each class's result per node, and `best_fit`
chooses a node. Device allocation follows HAMi's scheduler.
"""
