"""Organizations: the clinic that keeps a record, whether it is connected, and its directory entry."""
