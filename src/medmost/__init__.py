"""Continuous two-way synchronization between Gosuslugi and EMIAS."""

__version__ = "0.13.0"
