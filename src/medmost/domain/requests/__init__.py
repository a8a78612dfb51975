"""Requests to a clinic: their status history, their current status and their files."""
