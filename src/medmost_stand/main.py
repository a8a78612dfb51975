"""The `medmost-stand` command, which runs the simulator."""

import argparse
import asyncio
import logging
import signal
import sys
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any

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
        message = localized(f"нужно число, а не «{text}»", f"expected a number, not “{text}”")
        raise argparse.ArgumentTypeError(message) from None
    if not least <= value <= most:
        raise argparse.ArgumentTypeError(
            localized(
                f"нужно число от {least:g} до {most:g}, а не {text}",
                f"expected a number from {least:g} to {most:g}, not {text}",
            )
        )
    return value


def _int_in_range(least: int, most: int) -> Callable[[str], int]:
    return lambda text: int(_number(text, least, most, int))


def _parser() -> argparse.ArgumentParser:
    description = localized(
        "Испытательный стенд: Госуслуги и ЕМИАС с вымышленными людьми.",
        "A simulator of Gosuslugi and EMIAS with fictional people.",
    )
    # argparse has its own usage line and help option only in English.
    usage = localized("Использование", "Usage") + ": %(prog)s [OPTIONS]"
    parser = _Parser(
        prog="medmost-stand",
        usage=argparse.SUPPRESS,
        description=f"{usage}\n\n{description}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
        add_help=False,
    )
    for add_options in (_add_route, _add_addresses, _add_data, _add_behavior, _add_configuration):
        add_options(parser)
    parser.add_argument_group(localized("Справка", "Help")).add_argument(
        "-h", "--help", action="help", help=localized("показать справку и выйти", "show this help and exit")
    )
    return parser


def _group(parser: argparse.ArgumentParser, russian: str, english: str) -> Callable[..., None]:
    """Add a section to the help. Return a function that adds an option with its text in both languages."""
    group = parser.add_argument_group(localized(russian, english))

    def add(flag: str, russian: str, english: str, **options: Any) -> None:
        default = " (%(default)s)" if "default" in options else ""
        group.add_argument(flag, help=localized(russian, english) + default, **options)

    return add


def _add_route(parser: argparse.ArgumentParser) -> None:
    add = _group(parser, "Маршрут", "Route")
    add(
        "--route",
        "federal — репетиция федерального маршрута: КУ ФЭР, РЭМД и шлюз ЕСИА; exchange — маршрут обмена",
        "federal rehearses the federal route: FER, REMD and a gateway; exchange is the exchange route",
        choices=("exchange", "federal"),
        default="exchange",
    )
    add(
        "--folder",
        "куда --route federal пишет ответы для medmost access, справочники и согласие",
        "where --route federal writes the answers for medmost access, the dictionaries and a consent",
        type=Path,
        default=Path("stand"),
        metavar="DIR",
    )
    add(
        "--empty",
        "не регистрировать системы, чтобы пройти подключение с самого начала",
        "register no client, to rehearse the registration from the start",
        action="store_true",
    )


def _add_addresses(parser: argparse.ArgumentParser) -> None:
    add = _group(parser, "Адреса", "Addresses")
    port: dict[str, Any] = {"type": _int_in_range(0, 65535), "metavar": "PORT"}
    add("--gosuslugi-port", "порт Госуслуг; 0 — любой", "Gosuslugi's port; 0 is any", default=8801, **port)
    add("--emias-port", "порт ЕМИАС; 0 — любой", "EMIAS' port; 0 is any", default=8802, **port)
    add("--host", "адрес, на котором слушать", "the address to listen on", default="127.0.0.1")
    add("--only", "запустить только одну из систем", "run only one system", choices=("gosuslugi", "emias"))
    add(
        "--console-url",
        "адрес веб-консоли medmost",
        "the address of medmost's web console",
        default="http://127.0.0.1:8800",
        metavar="URL",
    )


def _add_data(parser: argparse.ArgumentParser) -> None:
    add = _group(parser, "Данные", "Data")
    people, seed = _int_in_range(10, 1_000_000), _int_in_range(-(2**63), 2**63)
    add("--people", "число вымышленных жителей", "the number of fictional people", type=people, default=1000)
    add("--seed", "начальное значение генератора", "the generator's seed", type=seed, default=1)
    add(
        "--few-faults",
        "оставить в данных лишь несколько ошибок разного рода",
        "leave only a few varied faults in the data",
        action="store_true",
    )
    add(
        "--untidy",
        "ЕМИАС хранит и принимает неаккуратные данные: заглушки, пропуски, поздние явки",
        "EMIAS stores and accepts untidy data: placeholders, gaps and late arrivals",
        action="store_true",
    )
    add(
        "--ambiguous",
        "сгенерировать полисы, которые в двух системах принадлежат разным пациентам",
        "generate policies that belong to different patients in the two systems",
        action="store_true",
    )
    add(
        "--collections",
        "папка с файлами дополнительных коллекций",
        "a directory with the files of additional collections",
        type=Path,
        metavar="DIR",
    )
    add(
        "--state",
        "файл или папка, где стенд хранит состояние между запусками",
        "a file or directory that keeps the state between runs",
        type=Path,
    )


def _add_behavior(parser: argparse.ArgumentParser) -> None:
    add = _group(parser, "Поведение систем", "The systems' behavior")
    add(
        "--life",
        "действий пользователей в секунду",
        "users' actions per second",
        type=lambda text: _number(text, 0, 1000, float),
        default=0.0,
    )
    add(
        "--limit",
        "обращений к Госуслугам в минуту",
        "requests per minute that Gosuslugi allows",
        type=_int_in_range(1, 10**9),
        default=60_000,
    )
    add(
        "--token-life",
        "срок действия токенов",
        "the lifetime of tokens",
        type=_int_in_range(1, 86_400),
        default=3600,
        metavar="SECONDS",
    )
    add(
        "--legacy-rsa",
        "принимать запросы к ЕСИА, подписанные RSA вместо ГОСТ",
        "accept requests to ESIA that are signed with RSA instead of GOST",
        action="store_true",
    )
    add(
        "--semd-rules",
        "папка с XSD и Schematron министерства: РЭМД стенда проверит по ним документы",
        "a directory with the ministry's XSD and Schematron, against which REMD validates documents",
        type=Path,
        metavar="DIR",
    )


def _add_configuration(parser: argparse.ArgumentParser) -> None:
    add = _group(parser, "Готовая настройка для маршрута обмена", "A ready configuration, exchange route")
    add(
        "--write-config",
        "записать готовую настройку medmost для этого стенда",
        "write a configuration of medmost for this simulator",
        type=Path,
        metavar="DIR",
    )
    for flag, russian, english in (
        ("--hub", "записывать к врачу через КУ ФЭР", "book visits through FER"),
        ("--documents", "передавать анализы и прививки через РЭМД", "send results and vaccinations to REMD"),
        ("--events", "передавать статусы заявлений через СМЭВ 3", "send requests' statuses through SMEV 3"),
        ("--ferzl", "сверять полисы с ФЕРЗЛ", "verify policies with FERZL"),
    ):
        add(flag, russian, english, action="store_true")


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
        parser.error(
            localized(
                "--empty и --write-config исключают друг друга: готовой настройки у новичка нет",
                "--empty cannot be used with --write-config, because a configuration needs a client",
            )
        )
    federal = args.route == "federal"
    if federal and (args.write_config is not None or args.only == "emias"):
        parser.error(
            localized(
                "--route federal не сочетается с --write-config и --only emias",
                "--route federal cannot be used with --write-config or --only emias",
            )
        )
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
    # cryptography counts a name's bytes, so it warns of a Russian name with more than 32 letters.
    warnings.filterwarnings("ignore", "Attribute's length must be")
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
