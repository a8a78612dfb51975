"""Organizations: the records that wait for their clinic to be connected."""
