"""The scale-down of a Deployment, whose pods have no order. Start with `plan.py`."""
