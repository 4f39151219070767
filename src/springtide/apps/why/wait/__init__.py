"""`why --wait`: follows jobs until they run, or until one never will.

| Module | Job |
| --- | --- |
| `targets` | which objects are followed |
| `standing` | how far each job is in one input |
| `missing_pods` | whether the pods that a job has are all that it needs |
| `certainty` | whether a job that cannot start now never will |
| `follower` | what has changed since the last input, and whether the wait is over |
| `pacing` | when to evaluate again |
| `report` | the record of a change, for `-o json` |
"""
