"""Inspection of pairs: list those that need review, search by patient, view a record and release it.

- Commands: `medmost records list`, `show` and `release`.
- Pages: `/pairs/{pair}` and `/search`.
- Tables: none of its own. The feature uses `pair`, `delivery` and `conflict` through `medmost.store`.
"""
