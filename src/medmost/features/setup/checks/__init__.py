"""Diagnostic checks of the connections, credentials, mappings and configuration of an installation.

- Commands: `medmost check`.
- Pages: `/systems`.
- Tables: none.
"""
