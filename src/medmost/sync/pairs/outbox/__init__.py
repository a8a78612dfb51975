"""Deliveries of a planned pair: their order of work, and the labels by which they are selected."""
