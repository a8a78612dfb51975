# Book the last free slot as the rehearsal's citizen, and wait until the booking reaches EMIAS.
# The reader does this in a browser. The functions are those of docs/examples/exchange-rehearsal.sh.
portal schedules | grep '"Самозапись":"Да"' | grep -o '"Расписание":"[^"]*"' > bookable.txt
portal slots | grep -f bookable.txt | grep Свободно |
  sed -E 's/.*"Начало":"(..).(..).(....).*/\3\2\1 &/' | sort | tail -1 > slot.txt
portal schedules | grep "\"$(field Расписание < slot.txt)\"" > schedule.json
curl -sf -o /dev/null http://127.0.0.1:8801/stand/act/visits -d @- <<END
{"Номер полиса": "$(citizen policy_number)", "Расписание": "$(field Расписание < slot.txt)",
 "Начало приёма": "$(field Начало < slot.txt)", "Окончание приёма": "$(field Окончание < slot.txt)",
 "OID организации": "$(field 'OID организации' < schedule.json)",
 "СНИЛС врача": "$(field 'СНИЛС врача' < schedule.json)",
 "Статус записи": "Записан", "Кем записан": "Пациент", "Комментарий": "rehearsal"}
END
until curl -sf http://127.0.0.1:8802/stand/export/visits | grep rehearsal; do sleep 1; done
