"""Reads of known records: why a record was read, what the read proves, and restored systems."""
