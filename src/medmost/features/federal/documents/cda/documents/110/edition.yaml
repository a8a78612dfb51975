# Protocol of an instrumental study, edition 3.
name: {ru: Протокол инструментального исследования, en: Protocol of an instrumental study}
kind: result
when: {category: diagnostic}
ready: {status: final} # a preliminary result is not signed
type: "6"
template_id: 1.2.643.5.1.13.2.7.5.1.6.9.3
at: issued_at
