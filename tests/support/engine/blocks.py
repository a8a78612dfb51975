"""Each way in which a pair can be blocked."""

from medmost.sync.matching.link_checks import report_death
from medmost.sync.rereads.patient_links import close_link

BLOCKS = ["invalid", "suspended", "revoked"]


async def block(clinic, cause):
    """Block Anna's records. Return the members that make the next version of a result invalid, if any."""
    env = clinic.env
    if cause == "suspended":
        await env.database.write(lambda tx: report_death(tx, env.context, 1))
    elif cause == "revoked":
        await env.database.write(lambda tx: close_link(tx, env.context, 1, "citizen"))
    return {"labRemark": "гемолиз"} if cause == "invalid" else {}
