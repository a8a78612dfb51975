"""Build the wheel for servers, which has neither the simulator nor the demo.

`pip install .` installs everything, so that the demo works. This script builds the same project without the
simulator's code and libraries. The release, the container image and `make production` install the result,
with the dependencies in `requirements/production.txt`.
"""

import argparse
import tomllib
from pathlib import Path
from typing import Any

from hatchling.builders.wheel import WheelBuilder

ROOT = Path(__file__).parent.parent
SIMULATOR_LIBRARIES = ("mimesis", "ruamel-yaml")


def production_config(root: Path) -> dict[str, Any]:
    """Return the contents of `pyproject.toml` without the simulator and the demo."""
    config = tomllib.loads((root / "pyproject.toml").read_text(encoding="utf-8"))
    project = config["project"]
    wheel = config["tool"]["hatch"]["build"]["targets"]["wheel"]
    project["dependencies"] = [
        line for line in project["dependencies"] if not line.startswith(SIMULATOR_LIBRARIES)
    ]
    del project["scripts"]["medmost-stand"]
    wheel.update(packages=["src/medmost"], exclude=["/src/medmost/cli/demo.py"])
    return config


def build_wheel(root: Path, target: Path) -> Path:
    """Build the project in `root`, and return the path of the wheel in the directory `target`."""
    builder = WheelBuilder(str(root), config=production_config(root))
    [wheel] = builder.build(directory=str(target.resolve()), versions=["standard"])
    return Path(wheel)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("target", nargs="?", type=Path, help="directory to write the wheel to")
    action.add_argument("--dependencies", action="store_true", help="print the wheel's dependencies instead")
    args = parser.parse_args()
    if args.dependencies:
        print(*production_config(ROOT)["project"]["dependencies"], sep="\n")
    else:
        print(build_wheel(ROOT, args.target))


if __name__ == "__main__":
    main()
