"""Finds what a stored job waits for, and whether anybody is late. What has happened overrules a prediction.

`facts` collects a job's timeline, whose rules are in `model.timeline`. `steps` finds the step that
comes next, and `model.step` has the time that each one needs.
"""
