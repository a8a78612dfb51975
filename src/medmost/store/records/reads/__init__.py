"""The progress of reading both systems: cursors, webhooks, passes and the records that are due."""
