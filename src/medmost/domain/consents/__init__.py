"""Consents: their scope, their age limits, and the dates and terms that a paper consent states."""
