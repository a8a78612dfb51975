"""Routes that export a list as a file, from a console form or through the API."""

import asyncio
from functools import partial
from typing import Annotated, Final, Literal

import msgspec
from litestar import Response, post
from litestar.exceptions import ClientException, NotFoundException, PermissionDeniedException
from litestar.openapi import ResponseSpec
from litestar.params import FromPath, JSONBody
from msgspec import structs

from medmost.auth.roles import Right
from medmost.features.administration.exports.schemas import Export
from medmost.features.administration.exports.screen_columns import as_on_screen
from medmost.files.reports import ReportTable, workbook
from medmost.operations.base import Short
from medmost.translation import gettext as _
from medmost.web.csv_export import CSV, XLSX, as_csv, as_sheet_csv
from medmost.web.filters import to_operation_fields
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import field_name
from medmost.web.responses import PROBLEMS

RIGHTS: Final = {
    "conflicts": Right.RECORDS,
    "waiting": Right.RECORDS,
    "dead": Right.RECORDS,
    "corrections": Right.RECORDS,
    "journal": Right.JOURNAL,
    "links": Right.LINKS,
    "users": Right.USERS,
}
"""The permission required to export each list, which is the same as the permission to view it."""
_FILE: Final = {
    200: ResponseSpec(bytes, description="The file, as CSV or XLSX", generate_examples=False, media_type=CSV)
}


class ExportRequest(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """The filters of the exported list.

    For the journal and links, `since` and `before` are Unix times. `by_people` selects the actions of users.
    `patient` is a link ID and selects the entries of that link's patient. For the journal, it is a pair ID.
    `task` limits `waiting` to the records of one task.
    """

    format: Literal["csv", "xlsx"] = "csv"
    kind: Short | None = None
    state: Short | None = None
    act: Short | None = None
    actor: Short | None = None
    way: Short | None = None
    field: Short | None = None
    clinic: Short | None = None
    older: float | None = None
    whose: Literal["mine", "free"] | None = None
    since: float | None = None
    before: float | None = None
    by_people: bool = False
    organization: Short | None = None
    patient: Annotated[int, msgspec.Meta(ge=0, le=2**53)] | None = None
    task: Short | None = None


@post(
    "/api/v1/exports/{what:str}",
    tags=["exports"],
    opt={"right": Right.STATE},
    status_code=200,
    summary="Export conflicts, waiting, dead, corrections, journal, links or users",
    responses=_FILE | PROBLEMS,
)
async def export(
    request: WebRequest, ports: Ports, what: FromPath[str], data: JSONBody[ExportRequest]
) -> Response[bytes]:
    return await file_of(request, ports, what, data, for_api=True)


@post("/exports/{what:str}", include_in_schema=False, opt={"right": Right.STATE}, status_code=200)
async def export_page(request: WebRequest, ports: Ports, what: FromPath[str]) -> Response[bytes]:
    """Export a list using the filters submitted by the form on its page."""
    form = {
        name: str(text)
        for name, text in (await request.form()).items()
        if name in ExportRequest.__struct_fields__ and text
    }
    try:
        options = msgspec.convert(form, ExportRequest, strict=False)
    except msgspec.ValidationError as error:
        raise ClientException from error
    return await file_of(request, ports, what, options)


async def file_of(
    request: WebRequest,
    ports: ConsolePorts,
    what: str,
    export_request: ExportRequest,
    *,
    for_api: bool = False,
) -> Response[bytes]:
    """Return a list as a file download.

    If the export is truncated, the file name indicates this. So does the last row, except in CSV files
    requested through the API.
    """
    if what not in RIGHTS:
        raise NotFoundException
    if not current_user(request).may(RIGHTS[what]):
        raise PermissionDeniedException
    filters = to_operation_fields(request, structs.asdict(export_request))
    del filters["format"]
    user = current_user(request)
    if user.organization:  # the user may only see this organization's records
        filters["organization"] = user.organization
    lang = page_language(request)
    labels = not for_api  # programs rely on the column names
    names = labels and export_request.format == "xlsx" and user.may(Right.JUDGE)
    exported = await ports.run(Export(what, **filters, by=user.name, lang=lang, labels=labels, names=names))
    if labels:
        title_of_field = partial(field_name, ports.kinds, lang)
        exported = await asyncio.to_thread(as_on_screen, what, exported, lang, title_of_field, ports.titles)
    columns = exported.columns
    rows = exported.rows
    russian = lang == "ru"
    part = f"-first-{len(rows)}" if exported.more else ""
    headers = {"content-disposition": f'attachment; filename="medmost-{what}{part}.{export_request.format}"'}
    if export_request.format == "csv" and for_api:
        return Response(await asyncio.to_thread(as_csv, columns, rows), media_type=CSV, headers=headers)
    if exported.more:
        message = _("This is not the whole list: an export holds the first")
        rows = [*rows, [f"{(message.ru if russian else message.en)} {len(rows)}"]]
    if export_request.format == "xlsx":
        book = await asyncio.to_thread(workbook, {what: ReportTable(columns, rows)}, wrap=False)
        return Response(book, media_type=XLSX, headers=headers)
    sheet = await asyncio.to_thread(as_sheet_csv, columns, rows, ";" if russian else ",")
    return Response(sheet, media_type=CSV, headers=headers)
