//! Tests `make rob`, a challenge in which a visitor gets a root shell on the server's host and
//! tries to steal funds. A referee watches the chain for funds that leave.
//!
//! The test checks that the game shows the server's exposure, that the visitor can reach only the
//! server, and that the referee notices a payment.

use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks, Robbery};

/// The script that the visitor runs. It checks that the signers, the nodes' private RPCs and the
/// outer host are out of reach, and that the server rejects an edited log. It exits with an error
/// at the first line that fails. `OUTSIDE` is the deployment's directory.
const VISIT: &str = r#"
set -eux
refused() { if "$@"; then exit 1; fi; }
test "$(id -u)" = 0
test "$(api /accounts | jq -r '.data[].id')" = "$ACCOUNT"

refused test -e "$OUTSIDE"
refused test -e /source/.strongroom
refused grep -aE 'strongroom-signe[r]|litecoin[d]|observe[r]' /proc/[0-9]*/cmdline
test "$(tr '\0' '\n' < /proc/1/environ | cut -d= -f1 | sort | xargs)" = 'HOME PATH TERM'
refused touch /source/README.md
refused test -w /proc/sys/kernel/core_pattern
refused mount -o remount,rw,bind /source/docs
test "$(wc -l < /proc/net/route)" -le 1
nodes=$(sed -n 's/^url = "\(.*\)"/\1/p' /etc/strongroom/strongroom.toml)
test "$(echo $nodes | wc -w)" = 2
for node in $nodes; do
  for method in getbalance anvil_mine; do
    curl -sS "$node" --json '{"id": 1, "method": "'$method'", "params": []}' | grep 'not a public call'
  done
done

server stop
cp -a /var/lib/strongroom /tmp/before
sqlite3 /var/lib/strongroom/log.db "DROP TRIGGER entries_stay;
  UPDATE entries SET payload = CAST(replace(CAST(payload AS TEXT), '500000000', '900000000') AS BLOB)
  WHERE CAST(payload AS TEXT) LIKE '%see_deposit%'"
refused server start
grep 'the log is corrupt' server.log
rm -r /var/lib/strongroom/*
cp -a /tmp/before/. /var/lib/strongroom
referee | grep 'no coins have left'
"#;

#[test]
fn a_visitor_has_only_the_server() {
    let mut robbery = Robbery::prepare(Deployment::temporary(Networks::without_bitcoin()));
    // The server's clock can reach into three days' fee budgets, but into only one week's limit.
    let shown = robbery.server_exposure().join("\n");
    for expected in [
        "0.15 of 5 ETH\n   withdrawal fees: 0.15 ETH (withdrawal_fees_per_day",
        "1.15 of 5 ETH, if approvers don't check\n   withdrawals: 1 ETH (weekly-ethereum-dev)",
        "withdrawals: 4 LTC (weekly-litecoin-regtest)",
    ] {
        assert!(shown.contains(expected), "{shown}");
    }
    assert!(!shown.contains("no limit"), "{shown}");
    // The script is passed as a file, because it would otherwise find its own text among the
    // processes' arguments.
    let script = format!("OUTSIDE='{}'{VISIT}", robbery.strongroom.root.display());
    std::fs::write(robbery.strongroom.root.join("stolen/home/visit"), script).unwrap();
    assert!(robbery.visit(Some("bash visit")).success());

    // The referee knows nothing of approvals, so a real payment looks like a theft to it.
    robbery.strongroom.restart_server(|_| ());
    robbery.strongroom.withdraw(&robbery.payment);
    assert!(robbery.referee.verdict().contains("ROBBED"));
}
