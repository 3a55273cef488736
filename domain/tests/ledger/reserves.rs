//! Tests proofs of reserves: what an epoch counts, and what a compromised server can't forge.
//!
//! An *epoch* is one proof. It goes through these steps:
//!
//! 1. **Open:** fixes the *claims* (what each client is owed) as of the opening entry.
//! 2. **Commit:** the server records the root of a Merkle sum tree of the claims for each asset.
//! 3. **Count:** the server records each wallet's on-chain balance.
//! 4. **Prove:** each wallet's key signs for the epoch. A wallet without a signature counts as
//!    *unproven*.
//! 5. **Seal:** a user closes the epoch, publishing either the totals or only commitments to them
//!    (*hidden* totals).

use crate::{
    commands::{block, confirm, open_account, signed},
    golden::same_text,
    governance::{proposal_id, propose},
    institution::*,
    ledger::*,
    names::*,
    tokens,
};
use std::collections::BTreeMap;
use strongroom_domain::{
    AccountId, Amount, Asset, Command, Digest, ErrorCode, Event, UserId, WalletId,
    approval_message::{self, Vote},
    attestation::AttestedFact,
    fact_content,
    proposal::ProveReserves,
    reserves::{
        Aborted, Claims, Committed, Counted, Epoch, HeldAsset, Hidden, OnChain, Proven, Remark,
        Remarked, ReservesEvent, Total, Tree,
    },
};
use strongroom_eventlog::reserves::{TreeError, epoch_root, liabilities_root};
use uuid::Uuid;

/// The balance of each funded wallet, which is also the total owed to clients in its asset.
const MONEY: u128 = 1_800_000;

/// Returns the open epoch.
pub(crate) fn epoch(ledger: &TestLedger) -> &Epoch {
    ledger.state.reserves.open().unwrap()
}

/// Opens an epoch by proposing and approving proposal `n`.
pub(crate) fn open(ledger: &mut TestLedger, n: u128) {
    ledger.execute(propose(ledger, n, ProveReserves {}.into())).unwrap();
    ledger.approve(proposal_id(n), &[ANN, BEN]);
}

/// Builds the open epoch's trees as the server does, and returns their roots.
pub(crate) fn trees(ledger: &TestLedger) -> Committed {
    let facts = ledger.state.reserves.facts(100, Digest::ZERO, ledger.now).unwrap();
    let mut trees = BTreeMap::new();
    let built = Claims::from_state(&ledger.state).build(&facts, &[7; 32], |asset, tree| {
        let root = tree.root();
        assert_eq!(Amount::new(root.owed), epoch(ledger).owed[&asset]);
        trees.insert(asset, Tree { depth: root.depth, root: root.root });
        Ok::<(), TreeError>(())
    });
    built.unwrap();
    Committed { epoch: epoch(ledger).number, trees }
}

/// Builds the report that, for each of its assets, `wallet` has `chain` on chain and is `missing`
/// short of the ledger.
pub(crate) fn counted(
    ledger: &TestLedger,
    wallet: WalletId,
    chain: u128,
    missing: u128,
) -> Counted {
    let reserve = &epoch(ledger).wallets[&wallet];
    let on_chain = OnChain { chain: Amount::new(chain), missing: Amount::new(missing) };
    let assets: BTreeMap<Asset, OnChain> =
        reserve.assets.iter().map(|held| (held.asset, on_chain)).collect();
    let network = reserve.network;
    let wallets = [(wallet, assets)].into();
    Counted { epoch: epoch(ledger).number, network, block: block(9), wallets }
}

/// Builds a wallet's proof for the open epoch, with a placeholder signature.
pub(crate) fn proven(ledger: &TestLedger, wallet: WalletId) -> Proven {
    Proven { epoch: epoch(ledger).number, wallet, signature: "smp7".to_owned() }
}

/// Builds the command that seals an epoch. `unproven` must equal the number of unproven wallets.
fn seal(epoch: u32, unproven: usize) -> Command {
    Command::SealReserves { epoch, unproven, hidden: None, user: OLA }
}

/// Builds the command that seals the first epoch with hidden totals.
fn hide(unproven: usize) -> Command {
    Command::SealReserves { epoch: 1, unproven, hidden: Some(Digest([5; 32])), user: OLA }
}

/// Returns a ledger whose open epoch has committed liabilities.
fn committed() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    open(&mut ledger, 1);
    ledger.execute(Command::CommitReserves(trees(&ledger))).unwrap();
    ledger
}

/// Like [`committed`], with each wallet's on-chain balance recorded.
pub(crate) fn all_counted() -> TestLedger {
    let mut ledger = committed();
    for wallet in [LTC_WALLET, ETH_WALLET] {
        ledger.execute(Command::CountReserves(counted(&ledger, wallet, MONEY, 0))).unwrap();
    }
    ledger
}

/// Like [`all_counted`], with a signature from each wallet's key.
fn all_proven() -> TestLedger {
    let mut ledger = all_counted();
    for wallet in [LTC_WALLET, ETH_WALLET] {
        ledger.execute(Command::ProveReserves(proven(&ledger, wallet))).unwrap();
    }
    ledger
}

/// Returns a ledger with a sealed epoch whose totals are hidden.
pub(crate) fn hidden() -> TestLedger {
    let mut ledger = all_proven();
    ledger.execute(hide(0)).unwrap();
    ledger
}

fn remarked(epoch: u32, user: UserId, remark: Remark) -> Remarked {
    Remarked { epoch, user, remark, reason: "case 7".to_owned() }
}

/// Returns a ledger with one sealed and confirmed epoch, and one aborted epoch.
pub(crate) fn sealed_and_aborted() -> TestLedger {
    let mut ledger = all_counted();
    ledger.execute(Command::ProveReserves(proven(&ledger, LTC_WALLET))).unwrap();
    ledger.execute(seal(1, 1)).unwrap();
    ledger.execute(Command::RemarkReserves(remarked(1, AUDITOR, Remark::Confirmed))).unwrap();
    open(&mut ledger, 2);
    let reason = "the node was behind".to_owned();
    ledger.execute(Command::AbortReserves(Aborted { epoch: 2, user: OLA, reason })).unwrap();
    ledger
}

#[test]
fn an_epoch_counts_the_balances_at_its_opening() {
    let mut ledger = TestLedger::with_officers();
    open(&mut ledger, 1);
    let before = epoch(&ledger).clone();
    let claims = Claims::from_state(&ledger.state);
    // Activity continues during the epoch, even while the server copies the claims one account at a
    // time.
    ledger.start_signing(1, LTC_WALLET, 1_000);
    let account = AccountId(Uuid::from_u128(0x22));
    let client = CLIENT;
    ledger.execute(open_account(account, client, LTC)).unwrap();
    let mut copied = Claims::default();
    let mut last = None;
    for n in 9.. {
        last = copied.copy(&ledger.state, last, 1);
        if last.is_none() {
            break;
        }
        ledger.deposit(LTC_WALLET, n, 5_000);
        ledger.deposit(ETH_WALLET, n, 5_000);
    }
    assert_eq!(copied, claims);
    let now = epoch(&ledger);
    assert_eq!((&now.owed, &now.wallets), (&before.owed, &before.wallets));
    let money = Amount::new(MONEY);
    assert_eq!(before.owed, BTreeMap::from([(LTC, money), (ETH, money)]));
    assert_eq!(before.wallets[&LTC_WALLET].assets[0].ledger, money);
}

/// Returns a ledger with an open epoch in which the Ethereum wallet also holds 1 000 units of a
/// token.
fn with_a_token() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    tokens::admit(&mut ledger, "treasury");
    tokens::receive(&mut ledger, 9, 1_000);
    open(&mut ledger, 1);
    ledger
}

/// The count must cover every asset of the wallet, and one signature then proves them all.
#[test]
fn the_key_of_a_wallet_signs_once_for_all_its_assets() {
    let mut ledger = with_a_token();
    let usdc = tokens::usdc();
    ledger.execute(Command::CommitReserves(trees(&ledger))).unwrap();
    let units = Amount::new(1_000);
    let money = Amount::new(MONEY);
    assert_eq!(epoch(&ledger).owed, BTreeMap::from([(LTC, money), (ETH, money), (usdc, units)]));
    let held = &epoch(&ledger).wallets[&ETH_WALLET].assets;
    let held: Vec<_> =
        held.iter().map(|HeldAsset { asset, ledger, .. }| (*asset, *ledger)).collect();
    assert_eq!(held, [(ETH, money), (usdc, units)]);

    let both = counted(&ledger, ETH_WALLET, 990, 10);
    let mut fewer = both.clone();
    fewer.wallets.get_mut(&ETH_WALLET).unwrap().remove(&usdc);
    ledger.refused(Command::CountReserves(fewer), ErrorCode::ReservesState);
    let more = counted(&ledger, ETH_WALLET, 0, 1_001);
    ledger.refused(Command::CountReserves(more), ErrorCode::ReservesState);
    ledger.execute(Command::CountReserves(both)).unwrap();
    ledger.execute(Command::ProveReserves(proven(&ledger, ETH_WALLET))).unwrap();
    let totals = epoch(&ledger).totals().unwrap();
    assert_eq!(totals[&usdc].held, Amount::new(990));
    assert_eq!(totals[&ETH].held, Amount::new(MONEY - 10));
}

#[test]
fn an_epoch_lists_a_tokens_contract_and_decimals() {
    let mut ledger = with_a_token();
    ledger.execute(Command::CommitReserves(trees(&ledger))).unwrap();
    let assets = epoch(&ledger).assets();
    let decimals: Vec<_> =
        assets.iter().map(|asset| (asset.asset.as_str(), asset.decimals)).collect();
    let usdc = format!("ethereum-dev/usdc erc20:{}", tokens::CONTRACT);
    let usdc = (usdc.as_str(), 6);
    assert_eq!(decimals, [("ethereum-dev/eth", 18), usdc, ("litecoin-regtest/ltc", 8)]);
}

/// A reorg reverts a deposit of which 4 000 are locked for a withdrawal. The resulting overdraft
/// isn't netted against the liabilities.
#[test]
fn an_overdraft_does_not_reduce_liabilities() {
    let mut ledger = TestLedger::with_wallets();
    let deposit = ledger.deposit(LTC_WALLET, 1, 5_000);
    ledger.start_signing(1, LTC_WALLET, 3_000);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    let account = ledger.state.accounts[&LTC_ACCOUNT].active().unwrap();
    let owed = Amount::new(4_000);
    assert_eq!((account.total, account.overdraft), (owed, owed));
    open(&mut ledger, 7);
    assert_eq!(epoch(&ledger).owed, BTreeMap::from([(LTC, owed)]));
}

/// The wallet counts the withdrawal's change, although the ledger lacks its input.
#[test]
fn observers_cannot_attest_a_wallet_whose_reorg_is_only_partly_booked() {
    for is_reverted in [false, true] {
        let mut ledger = TestLedger::with_wallets();
        let deposit = ledger.deposit(LTC_WALLET, 1, 5_000);
        ledger.start_signing(1, LTC_WALLET, 3_000);
        ledger.run(signed(1, 1));
        ledger.run(confirm(1, 1, 3_000, Some(1_600)));
        ledger.deposit(LTC_WALLET, 2, 9_000);
        if is_reverted {
            ledger.run(Command::RevertDeposit { deposit });
        }
        open(&mut ledger, 7);
        ledger.run(Command::CommitReserves(trees(&ledger)));
        ledger.run(Command::CountReserves(counted(&ledger, LTC_WALLET, 10_600, 0)));
        let fact = AttestedFact::Reserve { epoch: 1, wallet: LTC_WALLET };
        assert_eq!(fact_content(&ledger.state, fact).is_none(), is_reverted);
    }
}

#[test]
fn one_epoch_is_open_at_a_time() {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(propose(&ledger, 1, ProveReserves {}.into())).unwrap();
    ledger.execute(propose(&ledger, 2, ProveReserves {}.into())).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.refused(propose(&ledger, 3, ProveReserves {}.into()), ErrorCode::ReservesState);
    ledger.approve(proposal_id(2), &[ANN]);
    ledger.refused(ledger.vote(proposal_id(2), BEN, Vote::Approve), ErrorCode::ReservesState);
}

#[test]
fn an_institution_that_owes_nothing_has_nothing_to_prove() {
    let mut ledger = TestLedger::with_wallets();
    ledger.refused(propose(&ledger, 1, ProveReserves {}.into()), ErrorCode::ReservesState);
}

#[test]
fn the_trees_of_an_epoch_cannot_change() {
    let mut ledger = TestLedger::with_officers();
    open(&mut ledger, 1);
    let roots = trees(&ledger);
    let mut fewer = roots.clone();
    fewer.trees.remove(&ETH);
    ledger.refused(Command::CommitReserves(fewer), ErrorCode::ReservesState);
    ledger.execute(Command::CommitReserves(roots.clone())).unwrap();
    assert_eq!(ledger.execute(Command::CommitReserves(roots.clone())).unwrap(), []);
    let mut other = roots;
    other.trees.get_mut(&LTC).unwrap().root = Digest([9; 32]);
    ledger.refused(Command::CommitReserves(other), ErrorCode::ReservesState);
}

#[test]
fn an_on_chain_surplus_does_not_count_as_reserves() {
    let mut ledger = committed();
    ledger.execute(Command::CountReserves(counted(&ledger, LTC_WALLET, 9 * MONEY, 0))).unwrap();
    ledger.execute(Command::ProveReserves(proven(&ledger, LTC_WALLET))).unwrap();
    let money = Amount::new(MONEY);
    let total = Total { owed: money, held: money, ..Total::default() };
    assert_eq!(epoch(&ledger).totals().unwrap()[&LTC], total);
}

#[test]
fn an_on_chain_shortfall_reduces_reserves() {
    let mut ledger = committed();
    let more = counted(&ledger, LTC_WALLET, 0, MONEY + 1);
    ledger.refused(Command::CountReserves(more), ErrorCode::ReservesState);
    ledger.execute(Command::CountReserves(counted(&ledger, LTC_WALLET, MONEY - 5, 5))).unwrap();
    // A later count can't replace the one that the keys sign.
    let later = counted(&ledger, LTC_WALLET, MONEY, 0);
    assert_eq!(ledger.execute(Command::CountReserves(later)).unwrap(), []);
    ledger.execute(Command::ProveReserves(proven(&ledger, LTC_WALLET))).unwrap();
    assert_eq!(epoch(&ledger).totals().unwrap()[&LTC].held, Amount::new(MONEY - 5));
}

#[test]
fn a_keys_signature_counts_for_one_epoch() {
    let mut ledger = committed();
    // A wallet can't be proven before its balance is counted.
    let first = proven(&ledger, LTC_WALLET);
    ledger.refused(Command::ProveReserves(first), ErrorCode::ReservesState);
    let mut ledger = all_counted();
    let right = proven(&ledger, LTC_WALLET);
    for wrong in [
        Proven { epoch: 2, ..right.clone() },
        Proven { signature: String::new(), ..right.clone() },
        Proven { signature: "7".repeat(2_001), ..right.clone() },
    ] {
        ledger.refused(Command::ProveReserves(wrong), ErrorCode::ReservesState);
    }
    ledger.execute(Command::ProveReserves(right)).unwrap();
    ledger.execute(seal(1, 1)).unwrap();
    open(&mut ledger, 2);
    assert!(!epoch(&ledger).wallets[&LTC_WALLET].is_proven(), "an old signature counts again");
}

#[test]
fn only_a_complete_epoch_can_be_sealed() {
    let mut ledger = TestLedger::with_officers();
    ledger.refused(seal(1, 0), ErrorCode::ReservesState);
    open(&mut ledger, 1);
    ledger.refused(seal(1, 2), ErrorCode::ReservesState);
    let mut ledger = all_counted();
    ledger.execute(Command::ProveReserves(proven(&ledger, LTC_WALLET))).unwrap();
    ledger.refused(seal(1, 0), ErrorCode::ReservesState);
    ledger.refused(seal(2, 1), ErrorCode::ReservesState);
    let by_auditor = Command::SealReserves { epoch: 1, unproven: 1, hidden: None, user: AUDITOR };
    ledger.refused(by_auditor, ErrorCode::RoleMissing);
    let assets = epoch(&ledger).assets();
    let manifest = epoch(&ledger).manifest();
    let events = ledger.execute(seal(1, 1)).unwrap();
    let [Event::Reserves(ReservesEvent::Sealed(sealed))] = events.as_slice() else {
        panic!("{events:?}")
    };
    let money = Amount::new(MONEY);
    let unproven = Total { owed: money, unproven: money, ..Total::default() };
    assert_eq!(sealed.totals[&ETH], unproven, "the wallet has no signature");
    assert_eq!(sealed.reserves, Digest::sha256(&manifest));
    assert_eq!(sealed.root, epoch_root(liabilities_root(&assets), sealed.reserves));
    let root = sealed.root;
    ledger.refused(seal(1, 1), ErrorCode::ReservesState);
    open(&mut ledger, 2);
    let facts = ledger.state.reserves.facts(1, Digest::ZERO, ledger.now).unwrap();
    assert_eq!((facts.number, facts.previous), (2, root));
}

/// Publishing a signature would reveal the wallet's address.
#[test]
fn the_published_list_of_wallets_has_only_hashes_of_signatures() {
    let ledger = all_proven();
    let manifest = String::from_utf8(epoch(&ledger).manifest()).unwrap();
    let Proven { signature, .. } = proven(&ledger, LTC_WALLET);
    assert!(!manifest.contains(&signature), "{manifest}");
    assert!(manifest.contains(&Digest::sha256(signature.as_bytes()).to_string()), "{manifest}");
}

/// The published event is next to the `Sealed` event in the log, so its inclusion proof contains
/// that event's hash. It must therefore reveal nothing that helps to guess the sealed totals.
#[test]
fn hidden_totals_cannot_be_guessed_from_what_is_published() {
    let events = all_proven().execute(hide(0)).unwrap();
    let [published, Event::Reserves(ReservesEvent::Sealed(sealed))] = events.as_slice() else {
        panic!("{events:?}")
    };
    let expected = Hidden { epoch: 1, user: OLA, commitments: Digest([5; 32]), root: sealed.root };
    assert_eq!(*published, Event::Reserves(expected.into()));
    assert_eq!(sealed.totals[&LTC].held, Amount::new(MONEY), "the log still records the totals");
    let published = String::from_utf8(published.encode().unwrap()).unwrap();
    assert!(!published.contains(&sealed.reserves.to_string()), "{published}");
}

#[test]
fn totals_are_hidden_only_if_wallets_hold_what_clients_are_owed() {
    let mut ledger = all_counted();
    ledger.execute(Command::ProveReserves(proven(&ledger, LTC_WALLET))).unwrap();
    ledger.refused(hide(1), ErrorCode::ReservesState);
}

/// Returns a ledger with an epoch that the policy's daily schedule has opened.
pub(crate) fn scheduled() -> TestLedger {
    let mut governance = governance_with_officers();
    governance.policy.reserves_every_s = Some(86_400);
    let ledger = TestLedger::new(governance);
    let mut ledger = ledger.create_wallets().fund();
    ledger.execute(Command::OpenReserves).unwrap();
    ledger
}

#[test]
fn the_policys_schedule_opens_an_epoch_when_it_is_due() {
    TestLedger::with_officers().refused(Command::OpenReserves, ErrorCode::ReservesState);
    let mut ledger = scheduled();
    ledger.refused(Command::OpenReserves, ErrorCode::ReservesState);
    let reason = "a test".to_owned();
    ledger.execute(Command::AbortReserves(Aborted { epoch: 1, user: OLA, reason })).unwrap();
    ledger.wait(86_399);
    ledger.refused(Command::OpenReserves, ErrorCode::ReservesState);
    ledger.wait(1);
    ledger.execute(Command::OpenReserves).unwrap();
    assert_eq!(epoch(&ledger).number, 2);
}

#[test]
fn only_supervisors_confirm_or_dispute_a_sealed_epoch() {
    let mut ledger = all_counted();
    let remark = |user, remark| Command::RemarkReserves(remarked(1, user, remark));
    ledger.refused(remark(AUDITOR, Remark::Confirmed), ErrorCode::ReservesState);
    ledger.execute(seal(1, 2)).unwrap();
    for (user, remark_kind) in [
        (OLA, Remark::Confirmed),
        (OLA, Remark::Disputed),
        (AUDITOR, Remark::Delivered),
        (CAT, Remark::Delivered),
    ] {
        ledger.refused(remark(user, remark_kind), ErrorCode::RoleMissing);
    }
    for (user, remark_kind) in [(OLA, Remark::Delivered), (AUDITOR, Remark::Disputed)] {
        assert_eq!(ledger.execute(remark(user, remark_kind)).unwrap().len(), 1);
    }
}

#[test]
fn forged_steps_of_an_epoch_are_refused() {
    let mut ledger = committed();
    ledger.refused(seal(1, 0), ErrorCode::ReservesState);
    let impossible_count = counted(&ledger, LTC_WALLET, MONEY, MONEY + 1);
    ledger.refused(Command::CountReserves(impossible_count), ErrorCode::ReservesState);
    ledger.refused(Command::ProveReserves(proven(&ledger, LTC_WALLET)), ErrorCode::ReservesState);
    let reason = "not requested".to_owned();
    let aborted = Aborted { epoch: 1, user: AUDITOR, reason };
    ledger.refused(Command::AbortReserves(aborted), ErrorCode::RoleMissing);
    let remarked = remarked(1, AUDITOR, Remark::Confirmed);
    ledger.refused(Command::RemarkReserves(remarked), ErrorCode::ReservesState);
}

#[test]
fn golden_key_signs_for_an_epoch_its_liabilities_and_a_block() {
    let ledger = all_counted();
    let text = approval_message::reserve_proof(LOG, epoch(&ledger), LTC_WALLET).unwrap();
    same_text("reserve-proof.v1.txt", &text);
    let ledger = committed();
    assert_eq!(approval_message::reserve_proof(LOG, epoch(&ledger), LTC_WALLET), None);
}
