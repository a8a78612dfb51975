"""Connecting a system: draft its file from a description of the API, validate the file and test the API.

- Commands: `medmost system`
"""
