"""Convert the data that earlier releases have stored.

- `steps`: the ordered list of steps, which `runner` executes. The other modules contain the steps.
- `result_scan`: the one background pass over stored results, with its list of checks.
- `result_review`: the jobs that run this pass and read the results that it has listed.
- `specimen_notes`: the removal of notes from the results that cannot be read.

Code outside this package handles old data only as the guard of a background step, or if the data cannot be
rewritten.
"""
