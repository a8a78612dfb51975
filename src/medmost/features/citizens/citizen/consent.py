"""The citizen's consent: a separate, versioned document in both languages (152-ФЗ, article 9, part 4).

`links.consent_terms` builds the text. The accepted text is stored by its hash, so it can be printed
years later exactly as the citizen read it.
"""

import hashlib
from datetime import datetime
from typing import Any

import msgspec

from medmost.domain.consents.consent_scope import Scope
from medmost.features.citizens.links.consent_template import Template, load_template
from medmost.features.citizens.links.consent_terms import Terms, consent_text
from medmost.i18n.names import Lang
from medmost.store import settings
from medmost.store.transaction import Transaction


class ConsentDocument(msgspec.Struct, frozen=True):
    """The document that a citizen reads and accepts.

    Attributes:
        sha256: The hash of `text`.
        scope: The recipients and the data types that the text names.
        template_digest: The hash of the template from which the text was built.
    """

    version: str
    lang: Lang
    text: str
    sha256: str
    scope: Scope
    template_digest: str


def document(lang: Lang, terms: Terms) -> ConsentDocument:
    """Return the current consent. Raises Fatal MM-LINK-TEMPLATE if the deployment's template is invalid."""
    template = load_template(terms.file)
    text = consent_text(terms, template, lang)
    digest = hashlib.sha256(text.encode()).hexdigest()
    return ConsentDocument(str(template.version), lang, text, digest, terms.scope, template.digest)


def record_consent(
    tx: Transaction, read: ConsentDocument, at: datetime, *, representative: str | None
) -> dict[str, Any]:
    """Return the consent details to store with a link, and store the text once under its hash.

    `representative` is the account that consents on behalf of a child.
    """
    for name, value in ((_name(read.sha256), read.text), (_version_name(read.version), read.template_digest)):
        if settings.setting(tx, name) is None:
            settings.set_setting(tx, name, value)
    details = {
        "by": "esia",
        "version": read.version,
        "lang": read.lang,
        "sha256": read.sha256,
        "at": at.isoformat(),
        "recipients": list(read.scope.recipients),
    }
    return details | ({"representative": representative} if representative else {})


def text_of(tx: Transaction, consent: dict[str, Any]) -> str | None:
    """Return the accepted text of a consent, or None for a paper consent."""
    digest = consent.get("sha256")
    return settings.setting(tx, _name(digest)) if consent.get("by") == "esia" and digest else None


def is_version_reused(tx: Transaction, template: Template) -> bool:
    """Return whether citizens have accepted a different wording under the template's version."""
    return settings.setting(tx, _version_name(str(template.version))) not in (None, template.digest)


def _name(digest: str) -> str:
    return f"consent.{digest}"


def _version_name(version: str) -> str:
    return f"consent_version.{version}"
