"""Recognize the preparations that are given together with another one for the same infection."""

import re
from functools import lru_cache

_PASSIVE = re.compile(
    r"глобулин|глобин|сыворотк|антитокси|антител|[уи]маб\b|globulin|serum|antitoxin|antibod|[ui]mab\b"
    r"|\b(?:иг|аиг|псс|псчи|пчи|ig|[he]?rig|tig|hbig|vzig)\b"
    # Trade names that do not reveal the type of the preparation.
    r"|ребинолин|антигеп|гепатект|цитотект|интратект|иммуновенин|имогам|синагис|фсме-булин"
    r"|imogam|hyper(?:rab|tet|hep)|kedrab|kamrab|berirab|tetagam|hepatect|hepagam|varizig|synagis|beyfortus",
    re.IGNORECASE,
)
_SKIN_TEST = re.compile(
    r"манту|диаскин|туберкулин|аллерген|\b(?:проба|атр|ппд|ppd|tst)\b|mantoux|diaskin|tuberculin|skin test",
    re.IGNORECASE,
)


@lru_cache(1024)
def is_passive_immunization(name: str) -> bool:
    """Return whether a name denotes an immunoglobulin, a serum or an antibody, and not a vaccine."""
    return _PASSIVE.search(name) is not None


@lru_cache(1024)
def is_skin_test(name: str) -> bool:
    """Return whether a name denotes a diagnostic skin test, which clinics record as a vaccination."""
    return _SKIN_TEST.search(name) is not None
