"""Read individual records again, outside the lists of changes.

- `patient_links`: the loop that does these reads. It reads a patient's records when a policy is linked, and
  purges them when it is unlinked.
- `quarantine`: release quarantined records that their system has corrected.
- `held_records`: held records that their system assembles from several reads.
- `verification`: the passes that find changes which a list does not announce. `current_versions` compares
  their records, and `confirmation` reads the suspected ones again.
- `field_probes`: sample records that show whether a system still returns a field.
"""
