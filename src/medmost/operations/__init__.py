"""What people and programs can ask of medmost, and what it answers: one declaration for each operation.

A command, a page, a route of the API and the control socket all ask with the same struct.
`operations/registry.py` finds the function that carries it out.
"""
