"""The `medmost demo` command. The demo itself is in `medmost_demo`, which imports the whole application."""

from pathlib import Path
from typing import Annotated, Literal

import typer

from medmost.domain.errors import Fatal
from medmost.terminal.output import print_error
from medmost.translation import gettext as _


def demo(
    *,
    once: Annotated[bool, typer.Option("--once", help="synchronize once, print a summary and exit")] = False,
    channels: Annotated[
        bool, typer.Option("--channels", help="show the federal route instead of the exchange route")
    ] = False,
    people: Annotated[
        int | None, typer.Option(help="number of patients (default: 200, or 30 with --channels)")
    ] = None,
    all_faults: Annotated[
        bool, typer.Option("--all-faults", help="plant every fault of the simulator, as --once does")
    ] = False,
    seed: Annotated[int, typer.Option(help="seed of the test data generator")] = 1,
    life: Annotated[float, typer.Option(help="simulated changes per second in each system")] = 1.0,
    folder: Annotated[Path, typer.Option(help="working directory; emptied at startup")] = Path(".demo"),
    emias: Annotated[Literal["fhir-r4"] | None, typer.Option(help="replace EMIAS with a FHIR server")] = None,
    emias_url: Annotated[
        str | None, typer.Option(help="URL of the FHIR server (default: start HAPI FHIR)")
    ] = None,
    fhir_data: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR", help="synchronize the FHIR bundles and NDJSON files in a directory, then exit"
        ),
    ] = None,
) -> None:
    """Run a demo with two simulated systems and the web console.

    DEMO_PORTS sets the ports (default: 8800,8801,8802). With --once, exit with 1 if the systems are out of
    sync.
    """
    try:
        from medmost.cli.demo import main
    except ModuleNotFoundError as error:
        print_error(
            Fatal(
                "MM-DEMO-STAND",
                _(t"this installation has no demo (module {error.name} not found). Install the full package"),
            )
        )
        raise typer.Exit(2) from error
    values = {
        "people": people,
        "seed": seed,
        "life": life,
        "folder": folder,
        "emias": emias,
        "emias-url": emias_url,
        "fhir-data": fhir_data,
    }
    switches = {"--once": once, "--channels": channels, "--all-faults": all_faults}
    flags = [flag for flag, enabled in switches.items() if enabled]
    main([*flags, *(f"--{name}={value}" for name, value in values.items() if value is not None)])
