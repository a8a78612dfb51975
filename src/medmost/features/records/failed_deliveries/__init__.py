"""Failed deliveries: deliveries that still fail after 72 hours of retries. A user can retry or drop them.

- Commands: `medmost failed-deliveries list`, `retry` and `drop`.
- Pages: none. A task's page posts to `/dead`.
- Tables: none of its own. Failed deliveries are the rows of `delivery` that match `IS_FAILED`.
"""
