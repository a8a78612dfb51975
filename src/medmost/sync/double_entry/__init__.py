"""The double-entry trial, in which users enter each record in both systems and medmost only compares them.

`expected_write` computes the record that medmost would have written, `compare` records how the second entry
differs from it, and `deadlines` handles second entries that are overdue. `booked_slots` keeps a slot
available for the second entry of its visit. `compare` also separates records that only looked like a typo.
"""
