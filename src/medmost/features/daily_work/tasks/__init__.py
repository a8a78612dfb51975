"""The task list: all work, grouped by the party that must act.

Tasks are derived from the current state, so a task closes when its cause ends and reopens when it returns.

- `causes`: the table of causes. `store`: the items that have each cause, and their waits, owners and notes.
- `grouping`: items become tasks. `titles` and `letters` describe them to users and to clinics.
- Commands: `medmost tasks`.
- Pages: `/tasks` and `/tasks/{task}`. Both display the evidence and actions that `evidence` loads.
- Tables: `task_wait`, `task_owner`, `task_note`, `task_note_item`.
"""
