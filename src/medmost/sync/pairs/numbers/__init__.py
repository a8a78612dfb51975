"""Protects records whose policy number has identified more than one patient (rule: link-follows-person).

A personal record names its patient only by the policy number. If that number has described two people,
medmost holds the doubtful records until the clinic corrects their number or an operator releases them.

- `changes`, `erased`: detect numbers that two patients have or had.
- `reused`: hold the policies and the stored records under those numbers.
- `overwritten`: hold the records that were entered while a policy described another patient.
- `late_records`: apply the same rules to records that medmost reads afterward.
- `holds`: put records and policies on hold.
"""
