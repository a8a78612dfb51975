"""A check that no statement's cost grows with the size of the city (`make scale`, docs/dev/scale.md).

`town` synchronizes a small installation, and `multiply` copies its rows. `cases` lists the work to run on
each state, `meter` counts its buffers and statements, and `verdict` compares the two sizes.
"""
