"""Notices to people: which events are worth one, and how they get there.

`notifier` does the work, `state` has the events and what is remembered of them.
"""
