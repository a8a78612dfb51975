"""Bulk actions on conflicts, failed deliveries, held pairs and safety stops.

A user creates a proposal, previews it and then approves it. An action that permanently discards data must be
approved by a second user, except for small groups of similar conflicts.

- Commands: none of its own. `medmost conflicts resolve --alike` creates a proposal.
- Pages: `/bulk` and `/bulk/{id}`.
- Tables: `bulk`, through `medmost.store.controls.bulk_proposals`.
"""
