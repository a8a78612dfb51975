"""Background activity, in which simulated users change records."""
