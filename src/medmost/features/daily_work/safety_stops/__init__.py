"""Inspection and release of safety stops, which pause writes until an operator has reviewed them.

The checks that engage a safety stop are in `medmost.sync.stops.safety_stops`.

- Commands: `medmost safety-stops list`, `show` and `release`.
- Pages: `/brakes` and `/brakes/{id}`.
- Tables: `brake`, `delivery` and `bulk`, through `medmost.store.controls`.
"""
