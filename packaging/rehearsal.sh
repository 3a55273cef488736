# shellcheck shell=bash disable=SC2154
# Part of `check`: a week of an exchange, during which it updates to the next release, goes back, updates again, and
# approves the next protocol version. The packages of that release are in the directory `next` of the packages. Prints a diary.

sandbox=/usr/lib/strongroom-sandbox
compliance='strongroom-compliance --config /root/compliance/compliance.toml'
day=0
# The next protocol version of tests/releases/next-protocol-version.patch refuses a label of this length.
long_label='a label with more than thirty letters'

diary() { echo "DIARY day $day: $*"; }

# post PATH JSON: sends a request with Anna's token, and returns the response's body.
post() { api "$1" "-H 'Idempotency-Key: $RANDOM-$RANDOM' --json @-" <<<"$2"; }

agree() {
  local name
  for name in ben chloe; do on "$name" "strongroom approval approve $1 --yes" >/dev/null; done
}

change_users() { agree "$(post approvals "{\"subject\":{\"users\":$1}}" | field id)"; }

# enroll_service_account KEY ROLES: returns the service account's id.
enroll_service_account() {
  local id
  id=$(cat /proc/sys/kernel/random/uuid)
  change_users "{\"enroll_service_account\":{\"id\":\"$id\",\"key\":\"$1\",\"roles\":[$2],\"scopes\":[],\"networks\":[],\"expires_at\":\"2100-01-01T00:00:00.000000Z\"}}"
  echo "$id"
}

# new_key DIRECTORY: creates a key on the exchange's machine, and returns its public half.
new_key() {
  on exchange "umask 077; mkdir $1; cd $1; strongroom approval-key create --out key --passphrase-file passphrase --json" |
    field public_key
}

# as_service NAME DIRECTORY COMMAND
as_service() { on exchange "systemd-run --quiet --unit=$1 --uid=root --property=Restart=always --property=RestartSec=1 --working-directory=/root/$2 $3"; }

boot_exchange() {
  local name
  cc -shared -fPIC -o "$work/clock/clock.so" "$repo/packaging/clock.c"
  boot exchange 10.0.0.6
  on exchange "apt-get install /packages/strongroom{,-server,-compliance,-observer,-mirror,-signer,-replay,-sandbox}_*.deb"
  on exchange 'cat >/usr/local/share/ca-certificates/ca.crt; update-ca-certificates' <"$work/tls/ca.pem"
  on node "dpkg-deb -x /packages/strongroom-sandbox_*.deb sandbox
    systemd-run --quiet --unit=anvil /root/sandbox$sandbox/.tools/bin/anvil --host 0.0.0.0 --no-mining --silent"
  for name in server exchange "${signers[@]}" "${approvers[@]}"; do on "$name" 'echo /clock/clock.so >/etc/ld.so.preload'; done
}

# The compliance server is also the observer. The node accepts its login after the restart in `make_genesis`.
enroll_compliance() {
  on exchange "$compliance init compliance --origin http://localhost:8506 --node $network=http://10.0.0.5:8332 --node ethereum-dev=http://10.0.0.5:8545" 2>&1 |
    grep -o 'rpcauth=[^ ]*' | on node 'cat >>.litecoin/litecoin.conf'
  carry exchange compliance.enrollment server
}

start_compliance() {
  carry server deployment.json exchange
  on exchange "$compliance trust deployment.json --fingerprint $fingerprint"
  on exchange 'cat >>compliance/compliance.toml' <<TOML

[travel_rule]
listen = "127.0.0.1:8507"
host = "127.0.0.1:8507"
name = "Example Exchange"
lei = "529900T8BM49AURSDO55"
country = "AT"
certificate = "travel.pem"
key = "travel.key"
TOML
  on exchange "$compliance travel-rule certificate" >/dev/null
  as_service compliance compliance "$compliance run"
}

start_auto_approvers() {
  local name key id
  for name in auto-approver-1 auto-approver-2; do
    key=$(new_key $name)
    id=$(cat /proc/sys/kernel/random/uuid)
    change_users "{\"enroll\":{\"id\":\"$id\",\"roles\":[\"approver\"],\"groups\":[\"auto-approvers\"],\"auto_approver\":true,
      \"approval_keys\":[{\"ed25519\":{\"key\":\"$key\"}}],\"invitation\":null}}"
    on server "cd /var/lib/strongroom; strongroom-server api-token create --user $id --role approver --out $name.token >&2; cat $name.token; rm $name.token" |
      on exchange "umask 077; cat >$name/token"
    printf 'server = "%s"\nca_certificate = "/usr/local/share/ca-certificates/ca.crt"\nuser = "%s"\ntoken_file = "token"\nkey_file = "key"\npassphrase_file = "passphrase"\n' "$origin" "$id" |
      on exchange "cat >$name/user.toml"
    as_service $name $name 'strongroom approval auto --config user.toml --orders-url http://127.0.0.1:8600/orders'
  done
}

# Writes the settings of trading_day.py, and gives the exchange money of its own in both wallets.
prepare_accounting() {
  local key assets='' asset
  key=$(on exchange 'openssl genpkey -algorithm ed25519 -out accounting.pem; openssl pkey -in accounting.pem -pubout -outform DER | tail -c 32 | od -An -vtx1' | tr -d ' \n')
  on anna 'cat .config/strongroom-anna/token' | on exchange 'cat >token; printf "observer:%s" "$(cat compliance/compliance.litecoin-regtest.password)" >node.login'
  for asset in "$network/ltc" ethereum-dev/eth; do
    network=${asset%/*} make_wallet 'Own funds' --house
    assets+="${assets:+,}\"$asset\":{\"wallet\":\"$(printed wallet_id)\",\"own_account\":\"$(printed account_id)\"}"
    own_addresses+=("$(printed address)")
  done
  ether_account=$(printed account_id)
  on exchange 'cat >exchange.json' <<JSON
{"server": "$origin", "token_file": "token", "compliance": "http://localhost:8506", "orders_port": 8600,
 "service_account": "$(enroll_service_account "$key" '"initiator"')", "key_file": "accounting.pem", "assets": {$assets},
 "nodes": {"litecoin": "http://10.0.0.5:8332", "litecoin_cookie_file": "node.login", "ethereum": "http://10.0.0.5:8545"}}
JSON
  on exchange "PYTHONPATH=$sandbox/packaging python3" <<PYTHON
import json, time, trading_day
world = trading_day.OutsideWorld(json.load(open("exchange.json"))["nodes"])
world.pay("litecoin", "${own_addresses[0]}", 5 * 10**8)
world.pay("ethereum", "${own_addresses[1]}", 20 * 10**18)
time.sleep(10)
PYTHON
}

# Proposes the documented policy of an exchange, for the testnets and without its token. It waits for a day.
# Warm wallets lose their third approval, because no rule may need more than the `policy` quorum.
propose_policy() {
  sed -E "/usdc/d; /^gas_station.bitcoin/d; s|0\.5 bitcoin/btc|15 bitcoin/btc|; /book-btc/s|20 bitcoin|100 bitcoin|; s|0\.0003 bitcoin|0.003 bitcoin|; s|bitcoin/btc|bitcoin/ltc|g; s/bitcoin/$network/g; s/ethereum/ethereum-dev/g
    s/, \"1 of auto-approvers\"//; s/= 32/= 3/; s/of desk/of approvers/; s/^gas_station[^{]*[{]/& account = \"$ether_account\",/; s/\"ofac-sdn\", \"un\", \"eu\"/\"own\"/" "$repo/examples/config/exchange.toml" |
    on anna 'cat >exchange.toml'
  agree "$(on anna 'strongroom policy propose exchange.toml --json' | field id)"
}

next_morning() {
  day=$((day + 1))
  truncate -s $day "$work/clock/days"
  on exchange "cd compliance; printf 'address,reason\n0x%040d,day $day\n' 7 >own.csv; $compliance sanctions import internal own.csv" >/dev/null
  wait_until 'the list of the day is in the log' has_list_of_today
}

# The exchange's policy requires compliance to admit every client, including the exchange itself.
admit_house_client() {
  on exchange "PYTHONPATH=$sandbox/packaging python3" <<PYTHON
import json, trading_day
trading_day.config.update(json.load(open("exchange.json")))
identity = {"names": ["Example Exchange"], "country": "AT"}
assert trading_day.compliance("/clients/$(printed client_id)/identity", identity)["admitted"]
PYTHON
}

has_list_of_today() { api lists | grep "$(on server 'date -u +%F')"; }

versions() {
  local name
  for name in server "${signers[@]}"; do
    printf '%s %s, ' "$name" "$(on "$name" "dpkg-query -f '\${Version}' -W strongroom-\$([ $name = server ] && echo server || echo signer)")"
  done
}

trade() {
  wait_until 'the compliance server listens' on exchange 'echo >/dev/tcp/127.0.0.1/8506'
  on exchange "python3 $sandbox/packaging/trading_day.py exchange.json" | tee "$work/day"
  diary "$(versions)$(grep '^paid' "$work/day" | tr -s ' ' | cut -d: -f1), and the books agree with both chains"
}

# switch_to DIRECTORY MACHINE…: updates or goes back, one machine after another, as docs/operate/upgrade.md says.
switch_to() {
  local name package
  for name in "${@:2}"; do
    case $name in server) package=strongroom-server ;; exchange) package='strongroom{,-server,-compliance,-observer,-mirror,-signer,-replay,-sandbox}' ;; *) package=strongroom-signer ;; esac
    on "$name" "apt-get install --allow-downgrades $1/${package}_*.deb" >/dev/null
    [ "$name" != exchange ] || on exchange 'systemctl restart compliance auto-approver-1 auto-approver-2'
    wait_until "\"strongroom-server check\" passes after $name" on server 'strongroom-server check'
  done
}

propose_protocol_version() { post approvals "{\"subject\":{\"users\":{\"change_protocol_version\":{\"protocol_version\":$next_protocol_version}}}}"; }

protocol_version_in_force() { api governance | field protocol_version; }

has_next_protocol_version() { [ "$(protocol_version_in_force)" = "$next_protocol_version" ]; }

protocol_version_is_refused() {
  local response
  response=$(propose_protocol_version)
  [ "$(field code <<<"$response")" = protocol_version ] || die "protocol version $next_protocol_version was not refused: $response"
  diary "protocol version $next_protocol_version is refused: $(field detail <<<"$response")"
}

give_long_label() { post labels "{\"labeled\":\"account-$ether_account\",\"label\":\"$long_label $day\"}"; }

# audit DIRECTORY: verifies the whole log with the audit tool of these packages.
audit() {
  on server "dpkg-deb -x $1/strongroom-replay_*.deb audit; systemctl start strongroom-backup
    audit/usr/bin/strongroom-replay verify /var/backups/strongroom/log.db --genesis $genesis" 2>&1
}

open_exchange() {
  # There is no standby.
  # shellcheck disable=SC2034
  host_names=('10.0.0.2 custody.example' '10.0.0.4 db1')
  prepare_institution >/dev/null
  boot_exchange >/dev/null
  make_enrollment_files
  enroll_compliance
  # Without a standby, the server listens on loopback, so its script doesn't know which address to admit.
  on db1 "pg_conftool set listen_addresses '*'; echo 'host all all 10.0.0.2/32 scram-sha-256' | tee -a /etc/postgresql/*/main/pg_hba.conf"
  make_genesis '--node ethereum-dev=http://10.0.0.5:8545'
  start_institution
  genesis=$(grep -om1 '[0-9a-f]\{64\}' "$work/genesis-output" | head -1)
  start_compliance
  ends server
  prepare_accounting
  start_auto_approvers
  propose_policy
  diary 'installed on eleven machines, with two wallets, an observer and two auto-approvers'
}

rehearse() {
  local proposal next_protocol_version
  open_exchange
  # The old release has initialized the log with the newest protocol version that it knows.
  next_protocol_version=$(($(protocol_version_in_force) + 1))
  next_morning; admit_house_client; trade
  give_long_label | grep -v '"code"' >/dev/null
  protocol_version_is_refused

  next_morning; switch_to /packages/next zurich-1 zurich-2; trade

  next_morning; switch_to /packages/next geneva-1 server exchange; trade
  protocol_version_is_refused

  next_morning; switch_to /packages/next geneva-2; trade
  give_long_label | grep -v '"code"' >/dev/null
  diary 'all programs know the new rule, but the old one is still in force'

  # The way back stays open while users decide about the protocol version.
  next_morning
  proposal=$(propose_protocol_version | field id)
  on ben "strongroom approval approve $proposal --yes" >/dev/null
  switch_to /packages server exchange "${signers[@]}"
  ! on chloe "strongroom approval approve $proposal --yes" >"$work/refusal" 2>&1 || die "the old server has begun protocol version $next_protocol_version"
  diary "went back while protocol version $next_protocol_version had one of two approvals. The second one is refused: $(tail -n 1 "$work/refusal")"
  trade
  diary "the old audit tool: $(audit /packages | tail -n 1)"

  next_morning; switch_to /packages/next "${signers[@]}" server exchange; trade

  next_morning
  agree "$(propose_protocol_version | field id)"
  wait_until "the governance configuration shows protocol version $next_protocol_version" has_next_protocol_version
  diary "protocol version $next_protocol_version is approved. A long label gets this response: $(give_long_label)"
  trade
  audit /packages/next >"$work/audit"
  diary "the new audit tool: $(tail -n 1 "$work/audit")"
  ! audit /packages >"$work/audit" || die "the old audit tool accepts protocol version $next_protocol_version"
  diary "the old audit tool: $(grep -m1 'needs release' "$work/audit")"

  on geneva-2 'apt-get install --allow-downgrades /packages/strongroom-signer_*.deb' >/dev/null
  wait_until 'the old signer names the release that it needs' on geneva-2 "journalctl -u strongroom-signer | grep 'needs release $next_protocol_version.0'"
  switch_to /packages/next geneva-2
  diary 'an old signer named the release that it needs, and went on after its update'
  destroy_machines
}
