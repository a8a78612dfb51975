"""Schema drift: fields that a system has renamed, removed or retyped (rule: held-field).

- `schema_drift`, `learned_schemas`: compare observed records with the learned schema, and store that schema.
- `lost_values`, `invalid_values`: the two kinds of evidence for a changed field.
- `returned_fields`: the evidence that a held field is back.
- `missing_values`: distinguish a field that a user cleared from one that the system no longer returns.
- `held_fields`, `held_releases`: hold a field, and merge the affected records again after its release.
- `labels`: make new records wait while their labels cannot be read.
- `schema_check`: prevent an update that is based on a document with an outdated schema.
"""
