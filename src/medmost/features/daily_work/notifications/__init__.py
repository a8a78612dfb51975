"""Notifications about incidents, sent to contacts through Apprise.

`forwarding` reads events from the database, `rules` decides which events produce a notification, and
`notifier` queues, sends and retries notifications. `state` defines the events and the stored state.

- Commands: `medmost notifications test`, `list` and `ack`.
- Pages: `/notices`.
- Tables: `contact`. The feature also consumes `event`, stores its encrypted state in `credential`, and stores
  silences and acknowledgments in `setting`.
"""
