extends: policy
fields:
  - {name: policy_number, emias: {at: enp, or: []}}
  - {name: birth_date, emias: {at: born, as: date DD.MM.YYYY}, examples: []}
  - {name: sex, emias: {at: gender}, codes: {male: {emias: "1"}, female: {emias: "2"}}}
  - {name: insurer_code, emias: {at: insurer_code}}
  - {name: insurer_name, emias: {at: insurer_name}}
  - {name: clinic_oid, emias: {at: clinic}}
sample:
  emias: {enp: "7756410834123459", born: 15.03.1985, gender: "1", insurer_code: "77013", insurer_name: АО «Страховая компания», clinic: 1.2.643.5.1.13.13.12.2.77.10425}
