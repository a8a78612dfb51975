"""Inspection and release of brakes, the safety stops that pause writes until an operator has reviewed them.

The checks that engage a brake are in `medmost.sync.stops.brakes`.

- Commands: `medmost safety-stops list`, `show` and `release`.
- Pages: `/brakes` and `/brakes/{id}`.
- Tables: `brake`, `delivery` and `bulk`, through `medmost.store.controls`.
"""
