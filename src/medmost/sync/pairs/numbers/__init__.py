"""Attributes records to people by the history of their policy numbers (rule: record-has-owner).

- `history`, `first_assignments`, `erased`: record who held each number and when.
- `filing`: record when a record received its number.
- `owners`: derive from those facts which records and policies may be written.
- `review`: apply those rules again after the history has changed.
- `decisions`: operators' decisions about people and records.
- `cache`: the history that one transaction has read.
"""
