"""Transactional access to pairs, shared by the other synchronization packages.

A pair holds the state of one record in both systems.

- `context`: the mappings, cipher, clock and limits of an installation.
- `working_set`, `unit_of_work`: load pairs, and save changes with their deliveries and journal entry.
- `planning`: the writes that a pair needs now.
- `replan`: recompute the deliveries, conflicts and state of a pair after any event.
- `remap`, `schema_profiles`: apply the current mapping and the held fields to a loaded pair.

Each subpackage has what these steps need to know about one subject, such as `results` or `patients`.
"""
