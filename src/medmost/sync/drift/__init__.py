"""Schema drift: fields that a system has renamed, removed or retyped (rule: held-field).

- `schema_drift`: compare observed records with the learned schema.
- `missing_fields`: distinguish a field that a user cleared from one that the system no longer returns.
- `held_fields`, `held_releases`: hold a field, and merge the affected records again after its release.
- `schema_check`: prevent an update that is based on a document with an outdated schema.
"""
