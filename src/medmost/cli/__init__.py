"""The `medmost` command: entry point, top-level commands, help and usage errors."""
