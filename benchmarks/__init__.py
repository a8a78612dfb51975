"""Benchmarks that compare each processing stage with its best possible result.

See `python -m benchmarks --help`.
"""
