"""The end of the tasks that only inform a clinic about a request."""

import pytest

from medmost.domain.requests.pair_part import Applicant, RequestPart


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (Applicant.NAMED, Applicant.NAMED),
        (Applicant.OMITTED, Applicant.OMITTED),
        (Applicant.OMITTED_UNVERIFIED, Applicant.OMITTED),
    ],
)
def test_ending_the_tasks_does_not_name_an_omitted_applicant(before, after):
    request = RequestPart(has_replaced_cancellation=True, applicant=before)
    request.end_tasks()
    assert request == RequestPart(applicant=after)
