"""Records: inspect and correct a single synchronized record.

- `pairs`: search for a record, view its page and history, list held or invalid records, and release them.
- `conflicts`: choose a value if both systems changed a field, undo that decision, or restore the old value.
- `reviews`: read a record that a doubt holds, and release or withhold it.
- `failed_deliveries`: retry or drop a write that still fails after three days.
- `assignments`: reserve a record for one user, so that others cannot decide on it meanwhile.
"""
