# Step 0 of Going live with the exchange API. Run it with `source` in an empty directory, and continue with step 2.

# Start the simulator. `citizen` prints an attribute of one verified citizen, who represents the organization.
medmost-stand --empty --few-faults --people 12 --gosuslugi-port 8801 --emias-port 8802 > stand.log 2>&1 &
until curl -sf http://127.0.0.1:8801/stand/people > people.json; do sleep 1; done
field() { grep -o "\"$1\":[^,}]*" | head -1 | cut -d: -f2- | tr -d '"'; }
citizen() { grep -m 1 '"trusted":true' people.json | field $1; }

# Register with both systems. The [gate] section shortens the optional trials from weeks to minutes.
medmost init live --route exchange
export MEDMOST_CONFIG=$PWD/live
cat > answers.toml <<END
environment = "stand"
[organization]
name = "ГБУЗ «Городская поликлиника № 5 ДЗМ»"
ogrn = "1027700132195"
inn = "7707083893"
[legal]
operator = "ГБУЗ «Городская поликлиника № 5 ДЗМ», Москва, ул. Примерная, д. 1"
[console]
port = 8800
[gosuslugi]
base_url = "http://127.0.0.1:8801"
client = "OUR_MIS"
login = "$(citizen login)"
password = "$(citizen password)"
[emias]
base_url = "http://127.0.0.1:8802"
client_id = "our-mis"
login = "integrator"
password = "Demo-1"
END
medmost access --answers answers.toml --register
printf '\n[gate]\nprofile = "demo"\ngrace = 5\n' >> live/medmost.toml

# Complete the settings, start the service and write that citizen's consent to a list.
sed -i '/^base_url/a per_minute = 30000' live/systems.toml
sed -i 's/^policy_basis = ""/policy_basis = "Учебный договор № 1"/' live/medmost.toml
medmost run > medmost.log 2>&1 &
until curl -sf http://127.0.0.1:8800/health/ready; do sleep 1; done
echo 'oid,policy_number,consent' > consents.csv
echo "$(citizen oid),$(citizen policy_number),согласие на бумаге" >> consents.csv

# For step 8: `enter_result` enters a test result in EMIAS, and waits until it reaches Gosuslugi.
# Sign in at http://127.0.0.1:8801/cabinet with the output of `citizen login` and `citizen password`.
portal() { curl -sf http://127.0.0.1:8801/stand/export/$1; }
enter_result() {
  curl -sf -o /dev/null http://127.0.0.1:8802/stand/act/results -d @- <<END
{"documentId": "rehearsal", "policyNumber": "$(citizen policy_number)", "type": "LAB", "status": "FINAL",
 "title": "Калий", "observations": [{"name": "Калий", "value": 4.2, "unit": "ммоль/л"}]}
END
  until portal results | grep rehearsal; do sleep 1; done
}
