"""Decide which pair and which patient an observed record belongs to.

`find_pair` first looks up the record's ID. If the ID is unknown, it tries the origin ID that medmost puts in
the records it creates, then the predecessor of a moved visit, then the natural key, and finally the key of an
unconfirmed create or a previous key. If nothing matches, it creates a pair. If two records claim the same
side of a pair, the duplicate is held for manual review (rule: one-pair-per-record).

- `patient`: quarantine a record that refers to a different patient than its pair.
- `reassignment`: move a corrected record to the correct patient.
- `link_extension`: extend a link to a patient's new policy on request.
- `link_checks`: review a link after a birthday, a reported death or an operator's confirmation.
- `restored_records`, `lost_deletes`: records of a system, or deletions of medmost's own, that a restore from
  a backup has made uncertain.
- `returned_copies`: withdrawn copies that exist again after a restore of Gosuslugi.
- `previous_pairs`, `old_records`, `erased_patients`: records whose pair was pruned or erased, or that must
  not get one.
"""
