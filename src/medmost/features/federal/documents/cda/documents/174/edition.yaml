# Protocol of an instrumental study, edition 4.
name: {ru: Протокол инструментального исследования, en: Protocol of an instrumental study}
kind: result
when: {category: diagnostic}
ready: {status: final} # a preliminary result is not signed
type: "6"
template_id: 1.2.643.5.1.13.13.14.6.9.4
at: issued_at
