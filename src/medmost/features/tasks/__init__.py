"""The task list: everything that needs an operator, grouped by cause.

Tasks are derived from the current state, so a task closes when its cause ends and reopens when it returns.
"""
