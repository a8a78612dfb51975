extends: policy
fields:
  - {name: policy_number, emias: {at: "papers[type=OMS].number", or: []}}
  - {name: snils, emias: {at: "papers[type=SNILS].number"}}
  - {name: phone, emias: {at: "contacts[kind=phone].value"}}
  - {name: email, emias: {at: "contacts[kind=email].value"}}
  - {name: status, emias: {at: insured}, codes: {active: {emias: Y}, closed: {emias: N}}}
sample:
  emias:
    papers: [{type: OMS, number: "7756410834123459"}, {type: SNILS, number: "11223344595"}]
    contacts: [{kind: phone, value: "+79102206415"}, {kind: email, value: alena@example.ru}]
    insured: Y
