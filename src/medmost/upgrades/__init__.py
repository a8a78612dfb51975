"""Convert the data that earlier releases have stored.

- `result_scan`: the one background pass over stored results, with its list of checks.
- `result_review`: the jobs that run this pass and read the results that it has listed.
"""
