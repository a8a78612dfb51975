"""The staged rollout of a kind: its stages, double entry and the criteria for promotion."""
