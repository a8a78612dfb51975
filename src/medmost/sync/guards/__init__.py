"""Safety checks that prevent harmful changes from reaching the other system.

- `brakes`: safety stops for too many deletes or changes in one polling cycle.
- `patient`: quarantine for records that refer to a different patient.
- `environment`: detection of a test system in place of production, or of another system at the same address.
- `ping_pong`: detection of values that both systems repeatedly revert.
- `schema_drift`, `held_fields`, `held_releases`, `missing_fields`: handling of renamed or removed fields.
- `repair`: reconciliation of the differences that an audit found.
"""
