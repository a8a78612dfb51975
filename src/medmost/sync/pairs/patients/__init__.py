"""Patients: the person whom a policy describes, the owner of a record, and erased patients' pairs."""
