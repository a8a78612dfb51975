"""Domain model and synchronization rules.

This is the lowest layer of medmost. It defines records, pairs, states and errors, and implements the
three-way merge, patient matching and the safety rules without any network or database access.

The modules here apply to every kind. Each subpackage has the rules of one subject.
"""
