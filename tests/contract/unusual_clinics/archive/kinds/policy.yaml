extends: policy
constants:
  - {side: emias, at: "papers[type=1].type", value: 1, reason: {ru: вид документа — число, en: a paper's type is a number}}
fields:
  - {name: policy_number, emias: {at: "papers[type=1].number", or: []}}
  - {name: birth_date, emias: {at: born, as: date milliseconds since 1970}, examples: []}
sample: {emias: {papers: [{type: 1, number: "7756410834123459"}], born: 479692800000}}
