"""Deliveries that cannot be sent yet, and the events that resume them.

- `postpone`: backoff after a failure, and records that wait for their parents.
- `optional_parents`: deliver a record without a reference, and add the reference later.
- `slot_waits`: visits whose time slot is occupied.
- `swaps`: records that exchange or hand over a slot or a natural key.
- `taken_slots`: slots that are not offered after the clinic has rejected them as taken.
"""
