"""Rollout: decide how much medmost may write, and introduce changes in steps.

- `stages`: each data type's stage, trials, promotion criteria (gates) and channel, and pausing deliveries.
- `double_entry`: review the comparisons of the trial in which clerks enter each record in both systems.
- `mappings`: inspect, try and approve changes to the field mappings, and review schema drift.
"""
