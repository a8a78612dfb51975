"""The CPU time that it takes to accept a large GOST-signed document."""

import base64
import statistics
import time
from collections.abc import Iterator
from random import Random

from benchmarks.measure import Row, Size, Wanted
from medmost.features.federal.documents.imported import check_file
from medmost.systems.contract import SignedFile
from medmost_stand.doctor import sign_gost

DOCTOR = "11223344595"
FILE = """<ClinicalDocument xmlns="urn:hl7-org:v3"><versionNumber value="1"/>
<legalAuthenticator><assignedEntity><id root="1.2.643.100.3" extension="{doctor}"/></assignedEntity>
</legalAuthenticator><component><nonXMLBody><text>{attachment}</text></nonXMLBody></component>
</ClinicalDocument>"""


def documents(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `document.gost`: parsing a 1 MB file and validating both of its signatures.

    Nothing is yielded if OpenSSL has no GOST engine to sign the file with.
    """
    if not wanted("document.gost"):
        return
    attachment = base64.b64encode(Random(7).randbytes(750_000)).decode()
    file = FILE.format(doctor=DOCTOR, attachment=attachment).encode()
    if (signature := sign_gost(file, DOCTOR)) is None:
        return
    seconds = []
    for _ in range(size.rounds):
        started = time.process_time()
        check_file(SignedFile(file, signature, signature), gost_only=True)
        seconds.append(time.process_time() - started)
    yield Row(name="document.gost", value=round(statistics.median(seconds), 4), unit="s")
