"""The polling schedule, rate limits, safety stop thresholds and maintenance windows.

Users can view them, override them at runtime and request an immediate poll.

- Commands: none.
- Pages: `/schedule`.
- Tables: none of its own. Overrides and poll requests are stored in `setting`.
"""
