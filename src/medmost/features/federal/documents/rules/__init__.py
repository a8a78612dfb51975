"""Validate documents by the ministry's packages in the configuration's `rules/` directory.

Only `documents check` uses them, so a wrong rule never holds back a delivery. `validator` runs `package` in a
child process, because Saxon needs about 150 MB and blocks all other threads while it works.
"""
