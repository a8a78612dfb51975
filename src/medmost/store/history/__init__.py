"""Queries for the record of past activity: the journal, counters, events, incidents and throughput."""
