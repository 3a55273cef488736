//! Tests third-party payments to a wallet's change address.
//!
//! No client owns such an address, so the payment is credited to the gas station, the institution's
//! account that pays the fees of internal transfers.

use crate::{commands::*, genesis::rule, ledger::*, names::*, policy::enact};
use strongroom_domain::{
    AccountId, Amount, ClientId, Command, ErrorCode, ProposalId,
    deposit::DepositSeen,
    policy::{Cleared, GasStation},
    screening::ScreeningCheck,
};
use uuid::Uuid;

const GAS: AccountId = AccountId(Uuid::from_u128(0x2c));
const THIRD_PARTY: Option<&[&str]> = Some(&["rltc1qduster"]);

/// Returns a funded ledger with a Litecoin gas station whose max fee is 1 000.
fn with_gas_station() -> TestLedger {
    let mut ledger = TestLedger::funded();
    let client = ClientId(Uuid::from_u128(0x5c));
    ledger.run(open_account(GAS, client, LTC));
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xe9)), |policy| {
        let max_fee = Amount::new(1_000);
        let gas_station = GasStation { account: GAS, max_fee, per_day: max_fee, node: None };
        policy.gas_station.insert(LTC.network(), gas_station);
    });
    ledger
}

/// Reports that transaction `n` pays the change address.
fn to_change(n: u8, amount: u128, account: AccountId, sources: Option<&[&str]>) -> Command {
    let (deposit, usual) = seen(LTC_WALLET, n, amount);
    let source_addresses = sources.map(|sources| sources.iter().copied().map(address).collect());
    let seen = DepositSeen { address: address("rltc1qchange"), account, source_addresses, ..usual };
    Command::SeeDeposit { deposit, seen }
}

/// Reports and confirms a third party's payment, and returns the deposit's state.
fn receive(ledger: &mut TestLedger, n: u8, amount: u128) -> &'static str {
    let (deposit, _) = seen(LTC_WALLET, n, amount);
    ledger.run(to_change(n, amount, GAS, THIRD_PARTY));
    ledger.run(Command::CreditDeposit { deposit, confirmations: 3 });
    ledger.state.deposits[&deposit].name()
}

#[test]
fn a_payment_to_a_change_address_is_credited_only_to_the_gas_station() {
    TestLedger::funded().refused(to_change(7, 600, GAS, THIRD_PARTY), ErrorCode::AddressState);
    let mut ledger = with_gas_station();
    ledger.refused(to_change(7, 600, LTC_ACCOUNT, THIRD_PARTY), ErrorCode::AddressState);
    assert_eq!([7, 8].map(|n| receive(&mut ledger, n, 600)), ["credited"; 2]);
    assert_eq!(ledger.state.accounts[&GAS].active().unwrap().total, Amount::new(1_200));
    let funds = &ledger.state.wallets[&LTC_WALLET].active().unwrap().funds;
    assert_eq!(funds.total(LTC), Amount::new(1_801_200));
}

#[test]
fn our_own_change_is_never_income() {
    let mut ledger = with_gas_station();
    let doubtful: [Option<&[&str]>; 4] =
        [None, Some(&[]), Some(&["rltc1qchange"]), Some(&["rltc1qduster", "rltc1qclient"])];
    for sources in doubtful {
        ledger.refused(to_change(7, 600, GAS, sources), ErrorCode::AddressState);
    }
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.run(signed(1, 1));
    ledger.refused(to_change(0x81, 600, GAS, THIRD_PARTY), ErrorCode::AddressState);
}

#[test]
fn only_dust_at_a_change_address_skips_screening() {
    let mut ledger = with_gas_station();
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xea)), |policy| {
        let screened = Cleared { check: ScreeningCheck::TravelRule, max_age_s: 600 };
        policy.rules.push(rule("travel_rule", screened));
    });
    assert_eq!(receive(&mut ledger, 7, 999), "credited");
    assert_eq!(receive(&mut ledger, 8, 1_000), "pending_screening");
    let client_dust = ledger.deposit(LTC_WALLET, 9, 999);
    assert_eq!(ledger.state.deposits[&client_dust].name(), "pending_screening");
}
