# Laboratory protocol, edition 5.
name: {ru: Протокол лабораторного исследования, en: Laboratory protocol}
kind: result
when: {category: laboratory}
ready: {status: final} # a preliminary result is not signed
type: "7"
template_id: 1.2.643.5.1.13.13.14.7.9.5
at: issued_at
cancelled: true # the template can report that a study was canceled
