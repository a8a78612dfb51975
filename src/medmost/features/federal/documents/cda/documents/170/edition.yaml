# Vaccination certificate, edition 2.
name: {ru: Сертификат о профилактических прививках, en: Vaccination certificate}
kind: vaccination
type: "53"
template_id: 1.2.643.5.1.13.13.14.53.9.2
at: date
