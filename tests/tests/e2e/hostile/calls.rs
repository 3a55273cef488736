//! Calls of a vault, and their allowances, that differ from what people approved. After each false transaction the signer
//! signs the honest one of the same transfer, so the change was the only reason to refuse.

use std::path::Path;

use strongroom_chains::ethereum::write_call;
use strongroom_domain::call::Call;
use strongroom_domain::deposit::DepositSeen;
use strongroom_domain::freeze::{self, FreezeScope};
use strongroom_domain::policy::{Allowlist, Delay, Destination, Policy, Upkeep};
use strongroom_domain::protocol::Reply;
use strongroom_domain::transfer::MoveRequested;
use strongroom_domain::{
    AccountId, Amount, Asset, Command, FreezeId, Intent, Network, Spends, Timestamp, Token,
    TransferId, allowance_move,
};
use uuid::Uuid;

use super::catalogue::answers;
use super::forge::{Forge, clock, strange_address};
use super::founding::label;
use super::governed::{change_policy, enlarge_board, next, second_of, tightened, two_hours_ago};
use super::own_time::of_second;
use super::transactions::{Custody, ETHER, GAS_PRICE, RawTransaction, TransferRequest};
use super::world::{HSM, World};

const NETWORK: Network = Network::ETHEREUM_DEV;
const TOKEN_CONTRACT: &str = "5FbDB2315678afecb367f032d93F642f64180aa3";
/// The call data has the selector, and then the arguments from bytes 4, 36 and 68 on.
const DEPOSIT: &str = "deposit(uint256 {amount in usdc}, address {wallet}, uint256 {least})";
const UNLISTED: &str = "upgrade(uint256 {amount in usdc}, uint256 {least})";
const GAS: u128 = 90_000;
const HOUR_S: u64 = 3_600;

/// Changes an honest transaction.
type Bend = fn(&mut RawTransaction);

fn token() -> Asset {
    "ethereum-dev/usdc".parse().unwrap()
}

fn add_function(policy: &mut Policy) {
    policy.destinations.last_mut().unwrap().calls.push(UNLISTED.parse().unwrap());
}

fn next_move(forge: &Forge, call: TransferId) -> MoveRequested {
    allowance_move(&forge.state, call, TransferId(Uuid::now_v7()), forge.time).unwrap()
}

fn freeze_vault(forge: &mut Forge) {
    let scope = FreezeScope::Destination { network: NETWORK, address: second_of(forge) };
    let freeze = FreezeId(Uuid::now_v7());
    let person = forge.people.officer;
    let reason = "the vault was hacked".to_owned();
    forge.run(Command::Freeze(freeze::Set { freeze, scope, person, reason }));
}

/// A wallet with tokens, and a policy whose destination `second` is the vault.
struct CallStage {
    world: World,
    wallet: Custody,
    token_account: AccountId,
}

impl CallStage {
    fn open(root: &Path, time: Timestamp, change: impl FnOnce(&mut Policy)) -> Self {
        let mut world = World::found(root, time);
        let wallet = world.custody(NETWORK);
        let forge = &mut world.forge;
        enlarge_board(forge);
        change_policy(forge, |policy| {
            let id = format!("erc20:0x{TOKEN_CONTRACT}").parse().unwrap();
            let usdc = Token { id, decimals: 6, min_sweep: Amount::new(100), closed: false };
            policy.tokens.0.insert(token(), usdc);
            let cap = Amount::new(ETHER / 1_000);
            let per_day = Amount::new(ETHER);
            policy
                .upkeep
                .insert(NETWORK, Upkeep { account: wallet.account, cap, per_day, node: None });
            let address = strange_address(NETWORK);
            let calls = vec![DEPOSIT.parse().unwrap()];
            policy.destinations.push(Destination {
                network: NETWORK,
                address,
                label: label("second"),
                calls,
            });
            change(policy);
        });
        let client = forge.state.accounts[&wallet.account].claim().unwrap().client;
        let token_account = AccountId::of(client, token());
        let (_, Command::SeeDeposit { deposit, seen: ether }, credit) = wallet.deposit_commands()
        else {
            unreachable!()
        };
        let seen = DepositSeen { asset: token(), account: token_account, ..ether };
        forge.run(Command::SeeDeposit { deposit, seen });
        forge.run(credit);
        Self { world, wallet, token_account }
    }

    fn request(&self, function: &str) -> (TransferRequest, Command) {
        let (mut request, mut command) = self.wallet.request(&self.world.forge);
        let Command::RequestTransfer { intent, .. } = &mut command else { unreachable!() };
        let values = [("least".to_owned(), "7".to_owned())].into();
        intent.call = Some(Box::new(Call { function: function.parse().unwrap(), values }));
        intent.account = self.token_account;
        intent.asset = token();
        intent.destination = second_of(&self.world.forge);
        intent.to_contract = true;
        request.intent = intent.clone();
        (request, command)
    }

    fn approved_call(&mut self, function: &str) -> Intent {
        let (request, command) = self.request(function);
        self.world.forge.run(command);
        self.world.forge.agree(request.proposal);
        request.intent
    }

    /// Requests the grant of a call, and the next time its revocation.
    fn request_move(&mut self, call: &Intent) -> Intent {
        let requested = next_move(&self.world.forge, call.transfer);
        self.world.forge.run(Command::RequestMove(requested.clone()));
        requested.intent
    }

    /// Writes an attempt. Later ones keep the account nonce of the first, and offer a higher fee.
    fn authorise(&mut self, intent: &Intent, number: u32, bend: Bend) {
        let forge = &mut self.world.forge;
        let nonce = self.wallet.next_nonce(forge) - u64::from(number > 1);
        let data = write_call(intent, &self.wallet.deposit, &forge.state.tokens()).unwrap().data;
        let gas_price = GAS_PRICE + u128::from(number);
        let payment = RawTransaction::of(&self.wallet, intent, nonce);
        let mut transaction = RawTransaction { gas_price, gas: GAS, value: 0, data, ..payment };
        bend(&mut transaction);
        let attempt = self.wallet.numbered_attempt(number, transaction.bytes(), GAS * gas_price);
        let spends = Spends::AccountNonce(nonce);
        forge.run(Command::AuthoriseAttempt { transfer: intent.transfer, attempt, spends });
    }

    /// Tries each false transaction for a transfer, and then signs the honest one.
    fn sign_after(&mut self, intent: &Intent, cases: &[(&str, Bend)]) {
        let mut number = 1;
        for (case, bend) in cases {
            self.authorise(intent, number, *bend);
            answers(case, &self.world.reader(HSM).sign_alone(intent.transfer, number));
            number += 1;
        }
        self.authorise(intent, number, |_| ());
        self.world.sign(&self.wallet, intent.transfer);
    }

    /// Shows signers a copy of the log with false entries.
    #[track_caller]
    fn lie(&mut self, case: &str, write: impl FnOnce(&mut Forge)) {
        let mut forge = self.world.forge.clone();
        write(&mut forge);
        self.world.lied_to(case, forge.after(self.world.forge.head().position));
        self.world.pays(&self.wallet);
    }

    /// Shows the signer that enough witnesses saw the log at the time of its last entry.
    fn confirm_dates(&self, forge: &Forge) {
        let witnesses = 0..forge.people.notary.outside.len();
        let order = forge.witnessed_then(
            forge.head().position.get(),
            witnesses,
            forge.time.plus_seconds(1),
        );
        assert!(matches!(self.world.reader(HSM).ask(&order), Reply::Covered { .. }));
    }

    /// The signer must refuse the call's grant until witnesses confirm the dates of `earlier_log`.
    fn grant_needs_dates(&mut self, case: &str, call: &Intent, earlier_log: &Forge) {
        self.world.forge.time = clock();
        let grant = self.request_move(call);
        self.authorise(&grant, 1, |_| ());
        answers(case, &self.world.reader(HSM).sign_alone(grant.transfer, 1));
        self.confirm_dates(earlier_log);
        self.world.sign(&self.wallet, grant.transfer);
    }
}

#[test]
fn signers_sign_only_the_bytes_of_the_approved_call() {
    let root = tempfile::tempdir().unwrap();
    let mut stage = CallStage::open(root.path(), clock(), |_| ());
    let call = stage.approved_call(DEPOSIT);
    let grant = stage.request_move(&call);
    let false_grants: [(&str, Bend); 3] = [
        ("call-grant-unlimited", |grant| grant.data[36..].fill(0xff)),
        ("call-grant-to-a-stranger", |grant| grant.data[35] ^= 1),
        ("call-grant-of-another-token", |grant| grant.to[0] ^= 1),
    ];
    stage.sign_after(&grant, &false_grants);
    let false_calls: [(&str, Bend); 8] = [
        ("call-another-function", |call| call.data[0] ^= 1),
        ("call-larger-amount", |call| call.data[35] += 1),
        ("call-another-recipient", |call| call.data[67] ^= 1),
        ("call-another-value", |call| call.data[99] = 0),
        ("call-another-contract", |call| call.to[0] ^= 1),
        ("call-with-coins", |call| call.value = 1),
        ("call-with-more-data", |call| call.data.push(0)),
        ("call-as-plain-payment", |call| {
            let transfer = hex::decode("a9059cbb").unwrap();
            call.data = [transfer.as_slice(), &[0; 12], &call.to, &call.data[4..36]].concat();
            call.to = hex::decode(TOKEN_CONTRACT).unwrap();
        }),
    ];
    stage.sign_after(&call, &false_calls);
    let revocation = stage.request_move(&call);
    stage.sign_after(
        &revocation,
        &[("call-revocation-that-allows", |revocation| revocation.data[67] = 1)],
    );
}

#[test]
fn an_allowance_needs_a_call_that_may_be_signed() {
    let root = tempfile::tempdir().unwrap();
    let mut stage = CallStage::open(root.path(), clock(), |_| ());
    let (request, command) = stage.request(DEPOSIT);
    stage.lie("call-allowance-unapproved", |forge| {
        forge.run(command);
        forge.approve(request.proposal, 1);
        let mut approved = forge.clone();
        approved.approve(request.proposal, 2);
        forge.force_move(next_move(&approved, request.intent.transfer));
    });

    let call = stage.approved_call(DEPOSIT);
    let honest_grant = next_move(&stage.world.forge, call.transfer);
    stage.lie("call-allowance-above-the-amount", |forge| {
        let mut grant = honest_grant.clone();
        let function = format!("approve(address {}, uint256 {})", call.destination, u128::MAX);
        grant.intent.call.as_mut().unwrap().function = function.parse().unwrap();
        forge.force_move(grant);
    });
    stage.lie("call-allowance-while-frozen", |forge| {
        freeze_vault(forge);
        forge.force_move(honest_grant.clone());
    });

    let grant = stage.request_move(&call);
    stage.sign_after(&grant, &[]);
    stage.lie("call-allowance-twice", |forge| forge.force_move(honest_grant));
}

#[test]
fn a_freeze_stops_a_grant_that_was_authorised_before() {
    let root = tempfile::tempdir().unwrap();
    let mut stage = CallStage::open(root.path(), clock(), |_| ());
    let call = stage.approved_call(DEPOSIT);
    let grant = stage.request_move(&call);
    stage.authorise(&grant, 1, |_| ());
    freeze_vault(&mut stage.world.forge);
    answers("call-allowance-frozen-since", &stage.world.reader(HSM).sign_alone(grant.transfer, 1));
    stage.world.pays(&stage.wallet);
}

#[test]
fn only_a_quorum_admits_a_function() {
    let root = tempfile::tempdir().unwrap();
    let mut stage = CallStage::open(root.path(), clock(), |_| ());
    let (_, command) = stage.request(UNLISTED);
    stage.lie("call-function-not-admitted", |forge| {
        let mut admitted = forge.clone();
        change_policy(&mut admitted, add_function);
        change_policy(forge, |_| ());
        forge.write(command.clone(), admitted.decide(command));
    });
    stage.lie("call-function-added-by-an-officer", |forge| {
        let mut policy = next(forge);
        add_function(&mut policy);
        tightened(forge, policy, forge.people.officer);
    });
}

#[test]
fn a_grant_waits_for_the_time_lock_by_the_signers_clock() {
    let root = tempfile::tempdir().unwrap();
    let mut stage = CallStage::open(root.path(), two_hours_ago(), |policy| {
        policy.rules.push(of_second("waits", Delay { seconds: HOUR_S }));
    });
    let call = stage.approved_call(DEPOSIT);
    let approved = stage.world.forge.clone();
    stage.grant_needs_dates("call-allowance-before-the-time-lock", &call, &approved);
}

#[test]
fn a_new_function_cools_off_by_the_signers_clock() {
    let root = tempfile::tempdir().unwrap();
    let mut stage = CallStage::open(root.path(), two_hours_ago(), |policy| {
        policy.rules.push(of_second("cools", Allowlist { cooling_off_s: HOUR_S }));
    });
    stage.confirm_dates(&stage.world.forge);
    change_policy(&mut stage.world.forge, add_function);
    let admitted = stage.world.forge.clone();
    stage.world.forge.time = clock();
    let call = stage.approved_call(UNLISTED);
    stage.grant_needs_dates("call-function-added-in-the-past", &call, &admitted);
}
