"""Test results: their correction marks, their doctors and the notes that they must not show."""
