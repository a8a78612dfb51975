"""The program's entry point.

Users and monitoring systems call `status` most often, so it is handled before the full CLI is imported.
"""

import atexit
import gc
import os
import sys

from medmost.terminal.encoding import configure_output_encoding


def main() -> None:
    """Run the `medmost` command."""
    gc.set_threshold(100_000, 10, 20)  # imports create many objects but little garbage
    atexit.register(_skip_last_collections)
    configure_output_encoding()
    if os.getpid() == 1:
        _exit_on_sigterm()
    from medmost.cli.quick_status import quick_status

    code = quick_status(sys.argv[1:])
    if code is None:
        from medmost.cli.main import main as run_cli

        run_cli()
    sys.exit(code)


def _skip_last_collections() -> None:
    """Keep the exiting interpreter from visiting every object, unless DuckDB would report them as leaked."""
    if "duckdb" not in sys.modules:
        gc.freeze()


def _exit_on_sigterm() -> None:
    """Imitate the default action, which the kernel does not apply to the first process of a container."""
    import signal

    signal.signal(signal.SIGTERM, lambda number, _frame: os._exit(128 + number))


if __name__ == "__main__":
    main()
