"""Admission of jobs by Kueue's and Volcano's queues."""
