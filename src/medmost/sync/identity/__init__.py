"""Attribute records to people, and keep each link with the person who consented.

`sync.commit` applies these rules to the changes of every unit of work. `sync.pairs.patients.owners` derives
from the recorded facts which records may be written (rule: record-has-owner).

- `history`, `first_assignments`, `erased`: record who held each policy number and when.
- `filing`: record when a record received its number.
- `review`: plan the affected records again after the history has changed.
- `link_review`: suspend or move a link whose policy has changed (rule: link-follows-person).
- `decisions`: operators' decisions about people and records.
- `releases`: operators' actions that end a hold.
- `policy_matching`: find the new policy of a linked patient.
"""
