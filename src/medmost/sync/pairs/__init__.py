"""Transactional access to pairs, shared by the other synchronization packages.

A pair holds the state of one record in both systems.

- `context`: the mappings, cipher, clock and limits of an installation.
- `working_set`, `unit_of_work`: load pairs, and save changes with their deliveries and journal entry.
- `planning`: the writes that a pair needs now.
- `replan`: recompute the deliveries, conflicts and state of a pair after any event.
- `authorization`, `owners`, `number_cache`, `policy_identity`: decide whose record it is and whether it may
  be sent.
- `remap`, `schema_profiles`: apply the current mapping and the held fields to a loaded pair.
- `availability`, `clinics`, `causes`: indexes of bookable slots, and of each held record's clinic and cause.
"""
