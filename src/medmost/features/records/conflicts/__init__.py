"""Manual resolution of conflicts, which occur if both systems change a field to different values.

A user can resolve one conflict or a group of similar conflicts, undo a decision before it is sent, and
restore a value that a decision replaced.

- Commands: `medmost conflicts list`, `show`, `resolve` and `restore`.
- Pages: `/conflicts/{id}`.
- Tables: `conflict`, through `medmost.store.records.conflicts`.
"""
