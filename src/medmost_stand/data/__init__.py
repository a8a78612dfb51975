"""The records of a simulated system: their schemas, validation, storage and write log."""
