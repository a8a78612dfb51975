"""Comparison of medmost with other programs that do the same job (`make bench-peers`).

Each program is installed in its own directory and uses only files and servers that the benchmark creates.
"""
