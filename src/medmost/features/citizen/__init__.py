"""The self-service pages on which citizens link their policies and withdraw their consent.

- Commands: none.
- Pages: `/link` and the pages below it.
- Tables: none of its own. Sessions are in memory, and consent texts are stored as settings.
"""
