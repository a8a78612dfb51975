"""Acceptance tests against the configured systems.

`medmost accept` verifies that records are synchronized completely, exactly once and in both directions.
"""
