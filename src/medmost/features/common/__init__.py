"""Helpers that the services and views of several features share.

This package has no commands, pages or tables of its own.
"""
