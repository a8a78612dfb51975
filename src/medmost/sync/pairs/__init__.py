"""Transactional access to pairs, shared by the other synchronization packages.

A pair holds the state of one record in both systems.

- `context`: the mappings, cipher, clock and limits of an installation.
- `working_set`, `unit_of_work`: load pairs and commit changes with their deliveries and journal entry.
- `replan`: recompute the deliveries, conflicts and state of a pair after any event.
- `authorization`, `link_review`: decide whether a record may be sent, and keep links with their holders.
- `numbers`: hold policies and records whose policy number has identified more than one patient.
- `waits`, `slot_waits`: postpone deliveries and resume them.
- `remap`: apply a new mapping version to stored records.
- `schema_profiles`: in-memory state for schema drift detection.
- `availability`, `clinics`: indexes of bookable slots and of the clinic of each record.
"""
