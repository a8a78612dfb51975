"""Storage for upcoming appointments, and for the FHIR Slots and visits that were read."""
