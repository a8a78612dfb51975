# kind: visit
# error: "Завершён" is read as "arrived" instead of "fulfilled"
extends: visit
fields:
  - name: status
    codes:
      arrived: {gosuslugi: Завершён}
      fulfilled: {gosuslugi: Прибыл} # mistake
