"""Slices: the parts of an audit or a migration that any worker can execute.

A slice is a row in `run_slice`. Most slices cover the records of one kind in one system whose modification
time is in a range, because that is the only filter that every list offers.

The process that started a run creates its slices, executes them like any worker, and collects their results.
A worker holds a slice under a lease with a fencing token, so the slice of a dead worker is taken over. If the
run itself is interrupted, the next run adopts its slices and executes only the unfinished ones.

- `store`: the queue.
- `execution`: leases, and waiting for other workers.
- `lists`: reading a range of a list.
"""
