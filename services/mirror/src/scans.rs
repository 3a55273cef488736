//! Opens an alert if observers' *scans* stop reaching the log. A scan states that the log omits no
//! deposit and no reorg from a network's blocks, and each observer signs one every ten minutes.
//! Without this check, a compromised server could drop the scans that expose an omission.
//!
//! The same goes for a Lightning gate, which signs an event at least as often.

use std::time::Duration;

use strongroom_commands::{
    Bus,
    screenings::{SCANS_OVERDUE_AFTER, overdue_networks},
    worker::{Job, Next, StateReason, StepError, after},
};
use strongroom_domain::{Network, State, Timestamp, governance::Role};

use crate::reasons;

/// How often the scans' age is checked.
const INTERVAL: Duration = Duration::from_secs(20);
/// How long networks may be overdue before the alert opens, so that neither a new requirement nor
/// a mirror that is catching up raises one.
const ALERT_DELAY: Duration = Duration::from_mins(10);

const OBSERVERS: &str = "observers";
const GATES: &str = "gates";

/// The job that watches the age of scans. All observers share one item, so an outage opens only one
/// alert.
pub(crate) struct StoppedScans {
    pub(crate) bus: Bus,
}

/// Returns the networks whose gate has no recent event in the log, or has signed a payment that
/// still isn't a deposit.
fn overdue_gates(state: &State, now: Timestamp) -> Vec<Network> {
    let is_old = |at: Timestamp| after(at, SCANS_OVERDUE_AFTER) < now;
    let is_overdue = |network: &Network| {
        state.gate_key(*network).is_some_and(|gate| {
            state.reconciliation.gates.last_time(gate).is_none_or(is_old)
                || state.gate_deposits(*network).iter().any(|(.., at)| is_old(*at))
        })
    };
    Network::ALL.into_iter().filter(is_overdue).collect()
}

impl Job for StoppedScans {
    const NAME: &'static str = "scans";
    type Item = &'static str;
    type Scratch = ();

    fn items(&self) -> Vec<&'static str> {
        vec![OBSERVERS, GATES]
    }

    async fn step(&self, item: &&'static str, (): &mut ()) -> Result<Next, StepError> {
        let now = self.bus.now();
        let find = if *item == GATES { overdue_gates } else { overdue_networks };
        let overdue = self.bus.read(|state| find(state, now));
        let wait = if overdue.is_empty() {
            StateReason::new(reasons::scans_current())
        } else {
            let reason = if *item == GATES {
                reasons::gate_events_stopped(overdue)
            } else {
                reasons::scans_stopped(overdue)
            };
            StateReason::new(reason).alert(Role::SecurityOfficer).delayed(ALERT_DELAY)
        };
        Ok(Next::Wait(wait.until(after(now, INTERVAL))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_commands_testkit::{BusExt as _, initialized_bus};
    use strongroom_domain::{
        AccountId, AddressPath, Amount, Command, KeyId, ProposalId, WalletId,
        gate::{GateDeposit, GateEventKind},
        governance::UserChange,
        key::{CeremonyPlan, Protocol},
        policy::{GasStation, OwnNode, Policy},
        proposal::Subject,
        wallet::{AddressDerived, Tier},
    };
    use strongroom_domain_testkit::{
        TestLedger,
        commands::{frost_plan, open_account},
        gate::{GATE, gate_key},
        ledger::active_policy,
        names::{ANN, CAT, CLIENT, INITIATOR, address},
        observers::{FIRST, SECOND, THIRD, record_scans, scan_up_to, service_account, sign_scans},
    };
    use uuid::Uuid;

    const LITECOIN: Network = Network::LITECOIN_REGTEST;
    const ETHEREUM: Network = Network::ETHEREUM_DEV;
    const LIGHTNING: Network = Network::LIGHTNING_REGTEST;

    fn enact(ledger: &mut TestLedger, proposal: u128, change: impl FnOnce(&mut Policy)) {
        let mut policy = active_policy(ledger);
        policy.version += 1;
        change(&mut policy);
        let proposal = ProposalId(Uuid::from_u128(proposal));
        let (subject, expires_at) = (Subject::PolicyChange(policy), ledger.in_an_hour());
        ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
        ledger.approve(proposal, &[ANN, CAT]);
        ledger.run(Command::EnactProposal { proposal });
    }

    /// Builds a ledger with a Lightning wallet, whose only address is `own`.
    fn with_gate() -> TestLedger {
        let mut ledger = TestLedger::initialized();
        let (network, asset) = (LIGHTNING, LIGHTNING.native_asset());
        enact(&mut ledger, 0x8f, |policy| {
            policy.confirmations.extend([(asset.network(), 3), (network, 1)]);
        });
        let id = Uuid::from_u128(0xb1);
        let (account, wallet, key) = (AccountId(id), WalletId(id), KeyId(id));
        let plan = CeremonyPlan { key, protocol: Protocol::FrostEd25519, ..frost_plan() };
        ledger.generate_key(plan, 0x91);
        ledger.run(open_account(account, CLIENT, asset));
        ledger.run(Command::CreateWallet {
            wallet,
            network,
            key,
            tier: Tier::Hot,
            user: INITIATOR,
            pool: strongroom_domain::Pool::Omnibus,
        });
        enact(&mut ledger, 0x9a, |policy| {
            let (id, funding) = (address("02ours"), address("bcrt1qnode"));
            let node = Some(OwnNode { id, gate_key: gate_key(GATE), funding, peers: [].into() });
            let (max_fee, per_day) = (Amount::new(1), Amount::new(1));
            policy.gas_station.insert(network, GasStation { account, max_fee, per_day, node });
        });
        let (address, path) = (address("own"), AddressPath::OMNIBUS);
        let derived = AddressDerived { address, path, account: Some(account) };
        ledger.run(Command::DeriveAddress { wallet, derived });
        ledger
    }

    #[test]
    fn a_gate_is_overdue_if_its_events_are_withheld_or_a_payment_stays_unrecorded() {
        let is_overdue = |ledger: &TestLedger| !overdue_gates(&ledger.state, ledger.now).is_empty();
        assert!(!is_overdue(&TestLedger::with_wallets()));
        let mut ledger = with_gate();
        assert!(is_overdue(&ledger));
        let held_back = ledger.gate_event(LIGHTNING, GateEventKind::Heartbeat, "aa");
        ledger.wait(SCANS_OVERDUE_AFTER.as_secs() + 1);
        ledger.run(Command::RecordGateEvent(held_back));
        assert!(is_overdue(&ledger));

        let payment =
            GateDeposit { to: address("own"), amount: Amount::new(1), locator: "bb".into() };
        ledger.record_gate_event(LIGHTNING, GateEventKind::Received(payment), "bb");
        assert!(!is_overdue(&ledger));
        ledger.wait(SCANS_OVERDUE_AFTER.as_secs() + 1);
        ledger.record_gate_event(LIGHTNING, GateEventKind::Heartbeat, "cc");
        assert!(is_overdue(&ledger));
    }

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
        ledger.wait(SCANS_OVERDUE_AFTER.as_secs() + 1);
        ledger.scan(ETHEREUM, 9);
        ledger.scan_by(LITECOIN, &scan_up_to(9, &[]), &[FIRST]);
        ledger.run(record_scans(held_back));
        assert_eq!(overdue(&ledger), [LITECOIN]);
        ledger.scan_by(LITECOIN, &scan_up_to(9, &[]), &[THIRD]);
        assert_eq!(overdue(&ledger), []);
    }

    #[tokio::test]
    async fn a_withheld_scan_alerts_a_security_officer_until_it_reaches_the_log() {
        let bus = initialized_bus().await;
        bus.funded_wallet(LITECOIN, &[]).await;
        let account = service_account(FIRST, &[Role::Observer], bus.now());
        bus.propose_and_approve(UserChange::EnrollServiceAccount(account).into()).await;
        bus.change_policy(|policy| policy.observers = [(LITECOIN, 1)].into()).await;
        let (scans, now) = ([(LITECOIN, scan_up_to(7, &[]))].into(), bus.now());
        let withheld = bus.read(|state| sign_scans(state, FIRST, now, scans));
        let job = StoppedScans { bus: bus.clone() };
        let wait = async || {
            let Ok(Next::Wait(wait)) = job.step(&"observers", &mut ()).await else {
                panic!("the job doesn't wait");
            };
            (wait.reason, wait.alert.map(|alert| alert.role))
        };
        assert_eq!(
            wait().await,
            (reasons::scans_stopped(vec![LITECOIN]), Some(Role::SecurityOfficer))
        );
        bus.run(record_scans(withheld)).await;
        assert_eq!(wait().await, (reasons::scans_current(), None));
    }
}
