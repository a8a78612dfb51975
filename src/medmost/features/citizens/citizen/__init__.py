"""The self-service pages on which citizens link their policies, report errors and withdraw their consent.

- Commands: none.
- Pages: `/link` and the pages below it.
- Tables: `citizen_report`. Sessions are in memory, and consent texts are stored as settings.
"""
