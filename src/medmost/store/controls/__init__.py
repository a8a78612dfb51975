"""Queries for the state that controls what may be written to the external systems.

This includes stages, safety stops, mapping versions, schema drift, double-entry comparisons and proposals
that require a second user's approval.
"""
