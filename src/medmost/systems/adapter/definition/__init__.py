"""The schema, loading and validation of system definition files."""
