"""The title and body of each notification. Its code is `MM-NTF-` followed by its name in capitals.

`texts.render_notification` lists the available placeholders.
"""

from typing import Final

from medmost.i18n.labels import NotificationText

NOTIFICATIONS: Final = {
    "anchor": (
        NotificationText("the journal checkpoint is not stored externally"),
        NotificationText(
            "{since}: a journal checkpoint could not be sent off this machine ({code}).\n"
            "medmost is retrying. Until it succeeds, the latest journal entries could be removed "
            "undetected.\n"
            "What to do: run `medmost check` to find the cause."
        ),
    ),
    "audit": (
        NotificationText("an audit has found differences, {kind}"),
        NotificationText(
            "{since}: an audit found previously undetected differences between the systems ({code}).\n"
            "What to do: open Tasks in the console, and select “Review and repair”. "
            "On the command line, `medmost runs list audit` shows the audit, `medmost runs show audit ID` "
            "shows each record and its planned repair, and `medmost audit --repair` fixes them."
        ),
    ),
    "booking": (
        NotificationText("{system} has not received bookings from the portal"),
        NotificationText(
            "{since}: citizens see appointments that the clinic does not have yet ({code}).\n"
            "What to do: `medmost status` shows why they wait, and `medmost records list --state behind` "
            "or `--state invalid` lists them. If the cause will last, warn the registry and the patients."
        ),
    ),
    "booked": (
        NotificationText("bookings from the portal no longer wait for {system}"),
        NotificationText(
            "Bookings waited from {since} to {until} ({length}). No upcoming one is overdue now."
        ),
    ),
    "brake": (
        NotificationText("{place}safety stop triggered for {kind}"),
        NotificationText(
            "{since}: {why} ({code}).\n"
            "Nothing is sent until an operator reviews it. Polling continues.\n"
            "What to do: {advice}."
        ),
    ),
    "certificate": (
        NotificationText("{system}: a certificate expires soon"),
        NotificationText(
            "{cert} ({code}).\n"
            "After it expires, the system will not issue tokens and synchronization with it will "
            "stop.\n"
            "What to do: `medmost check` shows whether it is the signing or the client certificate. "
            "Get a new one and register it."
        ),
    ),
    "checkpoint": (
        NotificationText("journal digest"),
        NotificationText(
            "{since}: {code}\n"
            "Keep this notification outside medmost. Pass its digest to `medmost journal verify "
            "--digest` to verify\n"
            "that the journal up to this time is unchanged."
        ),
    ),
    "clear": (
        NotificationText("{system} is back"),
        NotificationText(
            "The system did not respond from {since} to {until} ({length}).\n"
            "Pending changes are being sent. No action is needed."
        ),
    ),
    "corrected": (
        NotificationText("{place}record reassigned to another patient, {kind} ({count})"),
        NotificationText(
            "Since {since}, the system has reassigned records to another patient: {count} ({code}). "
            "Data type: {kind}.\n"
            "In the other system, each record is removed from the previous patient and created for "
            "the correct one if their policy is linked.\n"
            "What to do: the previous patient may have seen someone else's data, so decide whether "
            "this must be reported. `medmost conflicts list` shows the records that need a decision."
        ),
    ),
    "database": (
        NotificationText("the database accepts no writes"),
        NotificationText(
            "{since}: medmost cannot write to its database ({code}), so nothing is delivered.\n"
            "What to do: check the database server. Work resumes automatically."
        ),
    ),
    "writable": (
        NotificationText("the database accepts writes again"),
        NotificationText("{until}: work has resumed."),
    ),
    "disk": (
        NotificationText("low disk space"),
        NotificationText(
            "{since}: the disk that holds the database is almost full ({code}).\n"
            "If it fills up, medmost stops without losing data.\n"
            "What to do: free up space or move the database."
        ),
    ),
    "outdated": (
        NotificationText("a correction is held, {kind} ({count})"),
        NotificationText(
            "Since {since}, corrections of delivered records are held: {count} ({code}). Data type: {kind}.\n"
            "The outdated copies are being withdrawn, but citizens may have read them.\n"
            "What to do: fix the cause under “Tasks”, and ask the clinic to contact the patients."
        ),
    ),
    "retraction": (
        NotificationText("a copy cannot be withdrawn, {kind} ({count})"),
        NotificationText(
            "Since {since}, {system} has rejected withdrawals: {count} ({code}). Data type: {kind}.\n"
            "Citizens still see records that are wrong, outdated or not theirs.\n"
            "What to do: ask the system's support to withdraw them, then confirm it under “Tasks”."
        ),
    ),
    "disputed": (
        NotificationText("a citizen reported another person's record, {kind} ({count})"),
        NotificationText(
            "Since {since}, citizens have reported records that are not theirs: {count} ({code}). "
            "Data type: {kind}.\n"
            "Gosuslugi shows delivered records until the reports are confirmed. One patient's data may "
            "have been disclosed to another.\n"
            "Review “Tasks” in the web console, and decide whether to report an incident."
        ),
    ),
    "drift": (
        NotificationText("{system}: the record format has changed, {kind}"),
        NotificationText(
            "{since}: {drift} ({code}). Data type: {kind}.\n"
            "This field is no longer synchronized and keeps its last known value. Other fields are "
            "not affected. New records may be waiting: see “Tasks” in the web console.\n"
            "What to do: `medmost mapping drift` shows the field, and with --patch proposes a "
            "mapping."
        ),
    ),
    "resumed": (
        NotificationText("{place}the safety stop or field hold has ended, {kind}"),
        NotificationText("{code} was in force from {since} to {until} ({length}). No action is needed."),
    ),
    "failing": (
        NotificationText("{route}: lasting failure"),
        NotificationText("{since}: this work keeps failing ({code}).\nWhat to do: {advice}"),
    ),
    "recovered": (
        NotificationText("{route}: the incident has ended"),
        NotificationText(
            "The incident ({code}) was open from {since} to {until} ({length}).\n"
            "An attempt has succeeded, or no work is waiting any longer."
        ),
    ),
    "fresh": (
        NotificationText("{system}: {kind} are up to date again"),
        NotificationText("{kind} were not read from {since} to {until} ({length}). No action is needed."),
    ),
    "insurance": (
        NotificationText("policies differ from FERZL ({count})"),
        NotificationText(
            "Since {since}, FERZL and EMIAS have reported different data for linked policies: {count} "
            "({code}).\n"
            "Synchronization continues.\n"
            "What to do: in the web console, open “Tasks”, and check "
            "the policy with its holder."
        ),
    ),
    "link": (
        NotificationText("links need review ({count})"),
        NotificationText(
            "Since {since}, links were suspended or stopped covering a policy: {count} ({code}).\n"
            "{link_cause}. Personal records are not sent.\n"
            "What to do: `medmost link list --state suspended` shows the reasons, and `medmost records "
            "list` shows the held records."
        ),
    ),
    "outage": (
        NotificationText("{system} is unreachable"),
        NotificationText(
            "The system has not responded since {since}.\n"
            "Nothing is lost: changes are queued and will be sent when it is back.\n"
            "What to do: unless this is planned maintenance, contact the system's on-call staff."
        ),
    ),
    "page": (
        NotificationText("{system}: invalid response, {kind}"),
        NotificationText(
            "Since {since}, the system has returned invalid responses ({code}). Polling of {kind} is "
            "retried from the same position.\n"
            "What to do: if the problem persists, contact the system's on-call staff."
        ),
    ),
    "reading": (
        NotificationText("unusually many records were opened ({count})"),
        NotificationText(
            "Since {since}, a user has opened an unusually large number of records in the console: "
            "{count} ({code}).\n"
            "The journal shows the user and the reason: see the actions cards.many and cards.reason.\n"
            "What to do: ask the user. If there is no valid reason, disable the account: `medmost "
            "user disable NAME`."
        ),
    ),
    "refused": (
        NotificationText("{system}: {code} for {kind} ({count})"),
        NotificationText(
            "Since {since}, the system has permanently rejected writes: {count}. Data type: {kind}, "
            "code: {code}.\n"
            "These records need review.\n"
            "What to do: open “Tasks” in the web console."
        ),
    ),
    "registry": (
        NotificationText("REMD is rejecting an organization's documents"),
        NotificationText(
            "{since}: REMD is rejecting an organization's documents ({code}). Signed documents are "
            "queued, and none are lost.\n"
            "medmost retries with one document at least every 15 minutes and will resume "
            "automatically.\n"
            "What to do: correct the organization's certificate or its registration with REMD. "
            "`medmost status` shows the cause."
        ),
    ),
    "secret": (
        NotificationText("{place}a key or password has to be changed"),
        NotificationText(
            "{since}: a key or password used for authentication expires soon.\n"
            "What to do: run `medmost check` to identify it, then replace it. No restart is needed."
        ),
    ),
    "sign-in": (
        NotificationText("citizens cannot sign in or link a policy"),
        NotificationText(
            "{since}: several citizens in a row have failed to sign in or to link a policy ({code}).\n"
            "Synchronization continues.\n"
            "What to do: run `medmost check`, and search the log for “citizen request failed”."
        ),
    ),
    "stale": (
        NotificationText("{system}: {kind} are out of date"),
        NotificationText(
            "{since}: {kind} have not been read completely for a long time, although the system "
            "responds ({code}).\n"
            "What to do: run `medmost status`. If the system is throttling requests, ask its staff "
            "about the rate limit."
        ),
    ),
    "still": (
        NotificationText("the migration has stalled"),
        NotificationText(
            "The migration has made no progress since {since} ({code}).\n"
            "Nothing is lost.\n"
            "What to do: `medmost status` shows whether both systems respond, and `medmost migrate "
            "--resume` continues from the same position."
        ),
    ),
    "stranger": (
        NotificationText("{place}another patient's data was returned, {kind} ({count})"),
        NotificationText(
            "Since {since}, known records have been returned with another patient's data: {count} "
            "({code}). Data type: {kind}.\n"
            "This data was not stored or sent, and the records are quarantined.\n"
            "What to do: list them with `medmost records list --state quarantined` and contact the "
            "system's on-call staff. Once it returns the correct patient, run `medmost records "
            "release`."
        ),
    ),
    "token": (
        NotificationText("{system}: access denied"),
        NotificationText(
            "Since {since}, the system has not issued or accepted a token ({code}).\n"
            "Synchronization with it has stopped.\n"
            "What to do: check the API key, secret, signature and certificate with `medmost check`."
        ),
    ),
    "open": (
        NotificationText("incidents that are still open: {count}"),
        NotificationText(
            "These incidents began while you were off duty or notifications were delayed.\n{list}\n"
            "What to do: open “Notifications” in the console, which lists all of them."
        ),
    ),
    "trial": (
        NotificationText("medmost: test notification"),
        NotificationText("This is a test. Notifications from medmost reach you, and no action is needed."),
    ),
}
