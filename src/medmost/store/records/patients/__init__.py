"""Storage for the policy numbers of each patient, and for the record IDs of erased patients."""
