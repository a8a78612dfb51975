"""Transactional access to pairs, shared by the other synchronization packages.

A pair holds the state of one record in both systems.

- `context`: the mappings, cipher, clock and limits of an installation.
- `working_set`, `unit_of_work`: load pairs and commit changes with their deliveries and journal entry.
- `replan`: recompute the deliveries, conflicts and state of a pair after any event.
- `authorization`, `link_review`: decide whether a record may be sent, and keep links with their holders.
- `planning`, `review_reasons`: the writes that a pair needs, and why it needs an operator.
- `numbers`, `commit`: attribute records to people, and apply that to the changes of a unit of work.
- `waits`, `slot_waits`: postpone deliveries and resume them.
- `remap`: apply a new mapping version to stored records.
- `schema_profiles`: in-memory state for schema drift detection.
- `availability`, `clinics`: indexes of bookable slots and of the clinic of each record.
"""
