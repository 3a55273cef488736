//! Opens an alert if observers' *scans* stop reaching the log. A scan states that the log omits no
//! deposit and no reorg from a network's blocks, and each observer signs one every ten minutes.
//! Without this check, a compromised server could drop the scans that expose an omission.

use std::time::Duration;

use strongroom_commands::{
    Bus,
    worker::{Job, Next, StateReason, StepError, after},
};
use strongroom_domain::{Network, State, Timestamp, governance::Role};

use crate::reasons;

/// How often the scans' age is checked.
const INTERVAL: Duration = Duration::from_secs(20);
/// A network is overdue once it has missed two scans.
const OVERDUE_AFTER: Duration = Duration::from_mins(20);
/// How long networks may be overdue before the alert opens, so that neither a new observer rule nor
/// a mirror that is catching up raises one.
const ALERT_DELAY: Duration = Duration::from_mins(10);

/// The job that watches the age of scans. It has one item, so an outage opens only one alert.
pub(crate) struct StoppedScans {
    pub(crate) bus: Bus,
}

fn overdue_networks(state: &State, now: Timestamp) -> Vec<Network> {
    let is_overdue = |network: &Network| {
        state.scanned_at(*network).is_none_or(|at| after(at, OVERDUE_AFTER) < now)
    };
    state.scanned_networks().filter(is_overdue).collect()
}

impl Job for StoppedScans {
    const NAME: &'static str = "scans";
    type Item = &'static str;
    type Scratch = ();

    fn items(&self) -> Vec<&'static str> {
        vec!["observers"]
    }

    async fn step(&self, _: &&'static str, (): &mut ()) -> Result<Next, StepError> {
        let now = self.bus.now();
        let overdue = self.bus.read(|state| overdue_networks(state, now));
        let wait = if overdue.is_empty() {
            StateReason::new(reasons::scans_current())
        } else {
            let reason = reasons::scans_stopped(overdue);
            StateReason::new(reason).alert(Role::Officer).delayed(ALERT_DELAY)
        };
        Ok(Next::Wait(wait.until(after(now, INTERVAL))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain_testkit::{
        TestLedger,
        observers::{FIRST, SECOND, THIRD, record_scans, scan_up_to},
    };

    const LITECOIN: Network = Network::LITECOIN_REGTEST;
    const ETHEREUM: Network = Network::ETHEREUM_DEV;

    fn overdue(ledger: &TestLedger) -> Vec<Network> {
        overdue_networks(&ledger.state, ledger.now)
    }

    #[test]
    fn a_network_is_overdue_unless_enough_observers_have_recently_signed_a_scan() {
        assert_eq!(overdue(&TestLedger::with_wallets()), []);
        let mut ledger = TestLedger::with_wallets().with_observers();
        ledger.scan(ETHEREUM, 7);
        assert_eq!(overdue(&ledger), [LITECOIN]);
        ledger.scan(LITECOIN, 7);
        assert_eq!(overdue(&ledger), []);

        ledger.wait(1);
        let held_back = ledger.signed_scan(SECOND, LITECOIN, scan_up_to(8, &[]));
        ledger.wait(OVERDUE_AFTER.as_secs() + 1);
        ledger.scan(ETHEREUM, 9);
        ledger.scan_by(LITECOIN, &scan_up_to(9, &[]), &[FIRST]);
        ledger.run(record_scans(held_back));
        assert_eq!(overdue(&ledger), [LITECOIN]);
        ledger.scan_by(LITECOIN, &scan_up_to(9, &[]), &[THIRD]);
        assert_eq!(overdue(&ledger), []);
    }
}
