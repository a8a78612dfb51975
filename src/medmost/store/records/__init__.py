"""Queries for the core synchronization state: pairs, deliveries, conflicts, links and polling cursors."""
