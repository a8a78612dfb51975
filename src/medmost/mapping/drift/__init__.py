"""Detection of schema drift in the records that a system returns."""
