"""Acceptance tests against the configured systems.

`medmost accept` verifies that records are synchronized completely, exactly once and in both directions.
`medmost system check` validates a system file, and `medmost system try` tests a system against its file.
"""
