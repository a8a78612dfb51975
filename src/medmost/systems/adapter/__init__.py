"""A generic adapter that calls a system according to its definition file (`systems/NAME.yaml`)."""
