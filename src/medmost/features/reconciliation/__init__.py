"""Reconciliation: the long runs that read both systems in full.

- `migration`: plan and run the initial synchronization of the existing records (`medmost migrate`).
- `audit`: compare both systems, nightly or on request, and repair the differences (`medmost audit`).
- `runs`: the queue and progress of migrations and audits, and their division among workers.
"""
