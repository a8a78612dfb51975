extends: visit
sample: null
fields:
  - {name: doctor_snils, emias: {at: medmost.doctor.snils}}
  - {name: doctor_name, emias: {at: medmost.doctor.name}}
