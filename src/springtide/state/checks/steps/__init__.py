"""Finds who has not done their part for a stored job. What has happened overrules a prediction.

`pods` finds the step that a pod waits for, and `model.step` has the time that each one needs.
"""
