"""Validation of mapping files, which runs whenever they are loaded."""
