"""The `medmost-stand` command, which runs the simulator."""

import argparse
import asyncio
import logging
import signal
import sys
from collections.abc import Callable
from pathlib import Path

from medmost_stand.added import CollectionErrors, load_collections
from medmost_stand.gosuslugi.remd.official_rules import OfficialRules
from medmost_stand.language import localized
from medmost_stand.rehearsal import prepare_rehearsal
from medmost_stand.simulator import Simulator, SimulatorSettings

TITLES = {"gosuslugi": "Госуслуги", "emias": "ЕМИАС"}


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> None:  # type: ignore[override]  # exits like the base class, but omits the usage text
        sys.stderr.write(f"medmost-stand: {message}\n")
        raise SystemExit(2)


def _number(text: str, least: float, most: float, kind: type[int] | type[float]) -> float:
    try:
        value = kind(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"нужно число, а не «{text}»") from None
    if not least <= value <= most:
        raise argparse.ArgumentTypeError(f"нужно число от {least:g} до {most:g}, а не {text}")
    return value


def _int_in_range(least: int, most: int) -> Callable[[str], int]:
    return lambda text: int(_number(text, least, most, int))


def _parser() -> argparse.ArgumentParser:
    parser = _Parser(
        prog="medmost-stand", description="Испытательный стенд: Госуслуги и ЕМИАС с вымышленными людьми."
    )
    add = parser.add_argument
    port = _int_in_range(0, 65535)
    add(
        "--route",
        choices=("exchange", "federal"),
        default="exchange",
        help="federal — репетиция запуска: КУ ФЭР, РЭМД и шлюз ЕСИА вместо API обмена (exchange)",
    )
    add(
        "--folder",
        type=Path,
        default=Path("stand"),
        metavar="DIR",
        help="куда --route federal пишет ответы для medmost access, справочники и согласие (stand)",
    )
    add("--gosuslugi-port", type=port, default=8801, help="порт Госуслуг, 0 — любой свободный (8801)")
    add("--emias-port", type=port, default=8802, help="порт ЕМИАС, 0 — любой свободный (8802)")
    add("--only", choices=("gosuslugi", "emias"), help="запустить только одну из систем")
    add("--host", default="127.0.0.1", help="адрес, на котором слушать (127.0.0.1)")
    add("--people", type=_int_in_range(10, 1_000_000), default=1000, help="число вымышленных жителей (1000)")
    add("--seed", type=_int_in_range(-(2**63), 2**63), default=1, help="начальное значение генератора (1)")
    add(
        "--life",
        type=lambda text: _number(text, 0, 1000, float),
        default=0.0,
        help="действий пользователей в секунду (0)",
    )
    add(
        "--limit",
        type=_int_in_range(1, 10**9),
        default=60_000,
        help="обращений к Госуслугам в минуту (60000)",
    )
    add(
        "--token-life",
        type=_int_in_range(1, 86_400),
        default=3600,
        help="срок действия токенов, секунд (3600)",
    )
    add("--state", type=Path, help="файл или папка, где стенд хранит состояние между запусками")
    add("--collections", type=Path, metavar="DIR", help="папка с файлами дополнительных коллекций")
    add(
        "--ambiguous",
        action="store_true",
        help="сгенерировать полисы, которые в двух системах принадлежат разным пациентам",
    )
    add(
        "--write-config", type=Path, metavar="DIR", help="записать готовую настройку medmost для этого стенда"
    )
    add(
        "--empty",
        action="store_true",
        help="не регистрировать системы, чтобы пройти подключение с самого начала",
    )
    add(
        "--legacy-rsa",
        action="store_true",
        help="принимать запросы к ЕСИА, подписанные RSA, как до перехода на ГОСТ",
    )
    add(
        "--untidy",
        action="store_true",
        help="ЕМИАС хранит и принимает неаккуратные данные: заглушки, пропуски, поздние явки",
    )
    add("--few-faults", action="store_true", help="оставить в данных лишь несколько ошибок разного рода")
    add("--hub", action="store_true", help="портал записывает к врачу через КУ ФЭР: спрашивает medmost")
    add(
        "--documents",
        action="store_true",
        help="настроить medmost так, чтобы анализы и прививки шли документами через РЭМД стенда",
    )
    add(
        "--semd-rules",
        type=Path,
        metavar="DIR",
        help="папка с XSD и Schematron министерства: РЭМД стенда проверит по ним документы",
    )
    add(
        "--events",
        action="store_true",
        help="настроить medmost так, чтобы статусы заявлений шли событиями через СМЭВ 3 стенда",
    )
    add("--ferzl", action="store_true", help="настроить medmost так, чтобы он сверял полисы с ФЕРЗЛ стенда")
    add("--console-url", default="http://127.0.0.1:8800", help="адрес веб-консоли medmost")
    return parser


def settings_of(arguments: list[str]) -> SimulatorSettings:
    """Parse the command line. Print an error and exit with status 2 if it is invalid."""
    parser = _parser()
    args = parser.parse_args(arguments)
    try:
        added = () if args.collections is None else load_collections(args.collections)
    except CollectionErrors as errors:
        separator = "\n" if len(errors.lines) > 1 else " "
        parser.error(f"коллекции не приняты:{separator}{errors}")
    try:
        rules = None if args.semd_rules is None else OfficialRules(args.semd_rules)
    except ValueError as error:
        parser.error(f"--semd-rules: {error}")
    if args.empty and args.write_config is not None:
        parser.error("--empty и --write-config исключают друг друга: готовой настройки у новичка нет")
    federal = args.route == "federal"
    if federal and (args.write_config is not None or args.only == "emias"):
        parser.error("--route federal не сочетается с --write-config и --only emias")
    return SimulatorSettings(
        ports={"gosuslugi": args.gosuslugi_port, "emias": args.emias_port},
        only=args.only,
        host=args.host,
        people=args.people,
        seed=args.seed,
        life=args.life,
        limit=args.limit,
        token_life=args.token_life,
        state=args.state,
        config=args.write_config,
        console_url=args.console_url,
        added=added,
        ambiguous=args.ambiguous,
        untidy=args.untidy,
        few_faults=args.few_faults,
        empty=args.empty or federal,
        legacy_rsa=args.legacy_rsa,
        hub=args.hub,
        rehearsal=args.folder if federal else None,
        document_rules=rules,
        documents=args.documents,
        smev3=args.events,
        ferzl=args.ferzl,
    )


async def serve(settings: SimulatorSettings) -> None:
    """Run until SIGTERM or SIGINT. Print each system's URL once the simulator is ready."""
    simulator = Simulator(settings)
    stopped = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stopped.set)
    await simulator.start()
    try:
        for name in simulator.servers:
            sys.stdout.write(f"{TITLES[name]} {simulator.addresses[name]}\n")
        if settings.rehearsal is not None:
            sys.stdout.write("\n" + prepare_rehearsal(settings.rehearsal, simulator, settings.console_url))
        sys.stdout.flush()
        await stopped.wait()
    finally:
        await simulator.stop()


def main() -> None:
    """Run the command. Exit with 0 after shutdown, 1 if startup fails, or 2 on a usage error."""
    settings = settings_of(sys.argv[1:])
    logging.basicConfig(level=logging.WARNING, format="%(levelname)s %(name)s %(message)s")
    try:
        asyncio.run(serve(settings))
    except OSError as error:
        sys.stderr.write(
            f"medmost-stand: {localized('не запустился', 'failed to start')}: {error.strerror or error}\n"
        )
        raise SystemExit(1) from None


if __name__ == "__main__":
    main()
