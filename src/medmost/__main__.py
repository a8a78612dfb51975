"""Entry point for `python -m medmost`, which is equivalent to the `medmost` command."""

from medmost.cli.start import main

main()
