"""A compatibility alias for `python -m medmost.cli.demo`, the demo's entry point in release 0.1.0."""

from __future__ import annotations

from medmost_demo.demo import main

if __name__ == "__main__":
    main()
