"""The cases of `test_actions.py`, with a module for each area.

A module lists its `CASES`, and under `EXEMPT` its POST routes that need none, each with the reason.
"""
