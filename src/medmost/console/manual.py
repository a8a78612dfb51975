"""The documentation inside the console: always that of the version that runs,
and what to do about each MM- code.

The pages are those of `docs/`; the package carries them along, with the pictures and examples that they show.
"""

from __future__ import annotations

import re
from functools import cache
from importlib.resources import files
from mimetypes import guess_type
from typing import Any, Final, NamedTuple

from markdown_it import MarkdownIt

from medmost.i18n.names import Lang

MOST_WORDS, MOST_FOUND, EXCERPT = 8, 30, 220
PAGE: Final = re.compile(r"[a-z][a-z-]*")
_ROW: Final = re.compile(r"^\| `(MM-[A-Z-]+)` \| (.+?) \| (.+?) \|$", re.MULTILINE)
_LINK: Final = re.compile(r'href="([a-z-]+)\.md(#[^"]*)?"')
_FILE: Final = re.compile(r'(?<=(?:src|ref)=")\.\./')
_NO_HEAD: Final = re.compile(r"<th([^>]*)></th>")
_FILE_NAME: Final = re.compile(
    r"(?:(?:images|examples|examples/kinds)/)?[a-z][a-z.-]*\.(?:png|svg|json|yaml)"
)
_SECTION: Final = re.compile(r"\(recovery\.md#([^)]+)\)")


class Code(NamedTuple):
    """An error code as people read about it: HTML, and the part of the recovery page that helps."""

    code: str
    meaning: str
    remedy: str
    steps: str = ""


@cache
def _markdown() -> MarkdownIt:
    return MarkdownIt("commonmark", {"html": False}).enable("table")


@cache
def source(name: str, lang: Lang) -> str | None:
    """A page's Markdown; None where there is none of that name."""
    if PAGE.fullmatch(name) is None:
        return None
    page = files("medmost.console").joinpath("help", lang, f"{name}.md")
    return page.read_text(encoding="utf-8") if page.is_file() else None


@cache
def page(name: str, lang: Lang) -> str | None:
    """A page as HTML. Its headings can be linked to, as on the documentation's own site."""
    text = source(name, lang)
    return None if text is None else html(text)


@cache
def file(name: str) -> tuple[bytes, str] | None:
    """Returns content and media type of a picture or an example of the pages; None where there is none."""
    if _FILE_NAME.fullmatch(name) is None:
        return None
    path = files("medmost.console").joinpath("help", *name.split("/"))
    return (path.read_bytes(), guess_type(name)[0] or "text/plain") if path.is_file() else None


def html(text: str) -> str:
    """Markdown of the documentation; links between its pages stay inside the console.

    Tables and examples, which may be wider than a phone, are scrolled by keys, too. A column without a name
    has no head.
    """
    parser = _markdown()
    tokens, env = parser.parse(text), dict[str, Any]()
    for place, token in enumerate(tokens):
        if token.type == "heading_open":
            token.attrSet("id", slug(tokens[place + 1].content))
        elif token.type == "table_open":
            token.attrSet("tabindex", "0")
    page = str(parser.renderer.render(tokens, parser.options, env)).replace("<pre>", '<pre tabindex="0">')
    page = _FILE.sub("/help/files/", _NO_HEAD.sub(r"<td\1></td>", page))
    return _LINK.sub(lambda found: f'href="/help/{found[1]}{found[2] or ""}"', page)


def slug(title: str) -> str:
    """The name of a heading in an address, as MkDocs makes it."""
    plain = re.sub(r"[^\w\s-]", "", title.replace("`", "")).strip().lower()
    return re.sub(r"[-\s]+", "-", plain)


@cache
def titles(lang: Lang) -> list[tuple[str, str]]:
    """Every page and its title, by title; the first page of all leads."""
    folder = files("medmost.console").joinpath("help", lang)
    names = sorted(one.name.removesuffix(".md") for one in folder.iterdir() if one.name.endswith(".md"))
    found = [(name, (source(name, lang) or "").partition("\n")[0].removeprefix("# ")) for name in names]
    return sorted(found, key=lambda one: (one[0] != "index", one[1]))


class Found(NamedTuple):
    """A section of the documentation that has what somebody looks for, and the text around it."""

    address: str
    page: str
    title: str
    excerpt: str


def search(text: str, lang: Lang) -> list[Found]:
    """Returns the sections that have the most of the words, those with them in the title first.

    Endings do not matter: «остановку» finds «остановка».
    """
    words = [_stem(word) for word in re.findall(r"[\w-]+", _plain(text))][:MOST_WORDS]
    found: list[tuple[int, int, Found]] = []
    for name, page_title in titles(lang):
        for part in re.split(r"^(?=##+ )", source(name, lang) or "", flags=re.MULTILINE):
            plain, head = _plain(part), _plain(part.partition("\n")[0])
            there = [word for word in words if word in plain]
            if not there:
                continue
            title = part.partition("\n")[0].lstrip("# ")
            address = f"/help/{name}" if part.startswith("# ") else f"/help/{name}#{slug(title)}"
            rank = 10 * sum(word in head for word in there) + min(sum(map(plain.count, there)), 9)
            found.append((len(there), rank, Found(address, page_title, title, _excerpt(part, there[0]))))
    most = max((number for number, _, _ in found), default=0)
    best = sorted((one for one in found if one[0] == most), key=lambda one: -one[1])
    return [one for _, _, one in best[:MOST_FOUND]]


def _plain(text: str) -> str:
    return text.lower().replace("ё", "е")


def _stem(word: str) -> str:
    """Returns a word without its ending."""
    if len(word) < 5 or not word.isalpha():
        return word
    return word[: len(word) - (3 if len(word) > 7 else 1)]


def _excerpt(part: str, word: str) -> str:
    """Returns the text around a word, without signs of Markdown."""
    text = " ".join(re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", part.partition("\n")[2]).split())
    text = re.sub(r"[`*|#]+|-{3,}", " ", text)
    place = max(_plain(text).find(word) - 60, 0)
    return ("… " if place else "") + " ".join(text[place : place + EXCERPT].split()) + " …"


@cache
def codes(lang: Lang) -> dict[str, tuple[str, str]]:
    """Code -> meaning and what to do, in Markdown."""
    return {code: (meaning, remedy) for code, meaning, remedy in _ROW.findall(source("errors", lang) or "")}


@cache
def explained(code: str, lang: Lang) -> Code | None:
    """What a code means and what to do, with the steps of the recovery page where it names a part of it."""
    texts = codes(lang).get(code)
    if texts is None:
        return None
    meaning, remedy = (text.replace("\\|", "|") for text in texts)
    part = _SECTION.search(remedy)
    steps = html(_part(source("recovery", lang) or "", part[1])) if part else ""
    return Code(code, html(meaning), html(remedy), steps)


def _part(text: str, name: str) -> str:
    """The part of a page under the heading of that name."""
    parts = re.split(r"^(?=## )", text, flags=re.MULTILINE)
    return next((one for one in parts if slug(one.partition("\n")[0].removeprefix("## ")) == name), "")
