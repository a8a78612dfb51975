"""Patients: whether two cards describe one person, whose a record is, and what outlasts an erasure."""
