"""Validate documents by the ministry's packages in the configuration's `rules/` directory.

`enforcement` keeps a file that violates a rule from being signed. A package that is missing, is unusable or
crashes holds nothing. `validator` runs `package` in a child process, because Saxon needs about 150 MB and
blocks all other threads while it works.
"""
