"""The long-running processes, `medmost run` and `medmost worker`, with their servers and background jobs."""
