"""Shared infrastructure for commands: options, configuration loading, execution and output."""
