# Vaccination certificate, edition 3. An unverified draft: it is sent only if it passes the ministry's rules.
name: {ru: Сертификат о профилактических прививках, en: Vaccination certificate}
kind: vaccination
type: "53"
template_id: 1.2.643.5.1.13.13.15.46.3 # the OID of the guide, as in other editions since 2024
at: date
