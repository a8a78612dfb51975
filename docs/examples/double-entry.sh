# A double entry trial of policies on the simulator. Run it with Bash after the steps of exchange-rehearsal.sh.

# Start the trial. `enter` plays a registrar who enters a policy in both systems.
# The first policy has the wrong sex in EMIAS, so the list soon contains difference 1.
medmost stage set policy double-entry
enter() {
  curl -sf -o /dev/null http://127.0.0.1:8801/stand/act/policies -d '{
    "Номер полиса": "775641080000'$1'", "Вид полиса": "Полис ОМС единого образца", "Фамилия": "Воробьёва",
    "Имя": "Алёна", "Дата рождения": "15.03.1985", "Пол": "Женский", "Статус": "Действует"}'
  curl -sf -o /dev/null http://127.0.0.1:8802/stand/act/policies -d '{
    "policyNumber": "775641080000'$1'", "policyType": "3", "lastName": "Воробьёва",
    "firstName": "Алёна", "birthDate": "1985-03-15", "sex": "'$2'", "status": "ACTIVE"}'
}
enter 1000 M
while medmost entries list; do sleep 3; done

# Attribute the difference to the entry in EMIAS, and enter correct policies until there is enough evidence.
medmost entries judge emias 1
for number in $(seq 1001 1060); do enter $number F; done

# Wait until the promotion criteria are satisfied, and raise the percentage of records that medmost writes.
medmost audit --kind policy
until medmost gate show policy; do sleep 3; done
for stage in roll-out:1 roll-out:5 roll-out:25 roll-out:100; do
  medmost stage set policy $stage
  USER=second SUDO_USER= medmost stage approve policy
done
medmost stage set policy full
medmost stage show
