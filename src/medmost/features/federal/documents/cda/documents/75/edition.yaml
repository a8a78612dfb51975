# Laboratory protocol, edition 4.
name: {ru: Протокол лабораторного исследования, en: Laboratory protocol}
kind: result
when: {category: laboratory}
ready: {status: final} # a preliminary result is not signed
type: "7"
template_id: 1.2.643.5.1.13.2.7.5.1.7.9.4
at: issued_at
