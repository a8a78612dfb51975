"""Temporary assignment of records to users, so that two users do not work on the same record.

- Commands: none.
- Pages: none of its own. Other pages post to `/pairs/{pair}/take` and `/pairs/{pair}/leave`.
- Tables: `assignment`.
"""
