//! Wallets' tiers, and signers without a network. A wallet is cold if its connected signers can't sign
//! without an offline one. It is warm if the signers of hot wallets can't sign for it alone. A
//! later wallet or holder that would make one warmer than its tier says is refused.

use crate::{book::*, commands::*, cosigners::multisig_plan, names::*};
use strongroom_domain::{
    Command, KeyId, Network, ProposalId, Refusal, Rule, SignerId, WalletId,
    charter::{CharterText, Link, SignerChange},
    key::{Joining, KeyChange},
    proposal::Subject,
    wallet::Tier,
};
use uuid::Uuid;

const KEY: KeyId = KeyId(Uuid::from_u128(0xd0));
pub(crate) const WALLET: WalletId = WalletId(Uuid::from_u128(0xd1));

fn proposal_id(n: u128) -> ProposalId {
    ProposalId(Uuid::from_u128(0xd10 + n))
}

/// An institution in which these signers have no network. It has four signers and two outside
/// witnesses.
pub(crate) fn institution(offline: &[u8], change: impl FnOnce(&mut CharterText)) -> Book {
    let mut charter = charter();
    for n in offline {
        charter.signers[usize::from(*n) - 1].link = Link::Offline;
    }
    change(&mut charter);
    let mut book = Book::empty();
    book.put(Command::Found(founded(charter, &[ANN, BEN, CAT, DAN]))).unwrap();
    book
}

fn create(wallet: WalletId, key: KeyId, tier: Tier) -> Command {
    Command::CreateWallet { wallet, network: Network::LITECOIN_REGTEST, key, tier, person: MAKER }
}

fn signers(numbers: &[u8]) -> Vec<SignerId> {
    numbers.iter().copied().map(signer).collect()
}

/// Makes a 2-of-3 key of these signers, and asks for a wallet of this tier.
pub(crate) fn wallet(book: &mut Book, holders: &[u8], tier: Tier) -> Result<(), Refusal> {
    book.make_multisig(multisig_plan(KEY, &signers(holders)), 0, proposal_id(1));
    book.prove_multisig(KEY);
    book.put(create(WALLET, KEY, tier)).map(drop)
}

#[test]
fn a_wallet_is_cold_only_if_connected_signers_cannot_sign_alone() {
    let mut book = institution(&[1, 2], |_| ());
    wallet(&mut book, &[1, 2, 3], Tier::Cold).unwrap();
    assert_eq!(book.state.wallets[&WALLET].holding().unwrap().tier, Tier::Cold);
    let mut book = institution(&[1, 2], |_| ());
    let refused = wallet(&mut book, &[1, 3, 4], Tier::Cold).unwrap_err();
    assert_eq!(refused.rule, Rule::WalletTier);
    assert!(refused.reason.contains("2 of 3 participants are connected"), "{refused}");
    book.put(create(WALLET, KEY, Tier::Warm)).unwrap();
}

#[test]
fn another_hot_wallet_cannot_make_a_warm_one_hot() {
    let mut book = institution(&[], |_| ());
    wallet(&mut book, &[1, 2, 4], Tier::Warm).unwrap();
    book.make_key(frost_plan(), 0x90);
    book.refused(create(LTC_WALLET, FROST_KEY, Tier::Hot), Rule::WalletTier);
    book.put(create(LTC_WALLET, FROST_KEY, Tier::Warm)).unwrap();
}

#[test]
fn new_holders_of_a_key_cannot_make_a_warm_wallet_hot() {
    let mut book = institution(&[], |_| ());
    book.make_key(frost_plan(), 0x90);
    book.put(create(LTC_WALLET, FROST_KEY, Tier::Warm)).unwrap();
    book.make_multisig(multisig_plan(KEY, &signers(&[3, 4])), 1, proposal_id(1));
    book.prove_multisig(KEY);
    book.put(create(WALLET, KEY, Tier::Hot)).unwrap();
    let joining = Some(Joining { signer: signer(4), index: 1 });
    let dropped = [signer(1)].into();
    let helpers = signers(&[2, 3]);
    let change = KeyChange { key: FROST_KEY, dropped, joining, helpers };
    let proposal = proposal_id(2);
    let maker = MAKER;
    let expires_at = book.in_an_hour();
    let change = Command::RequestKeyChange { proposal, change, maker, expires_at };
    book.refused(change, Rule::WalletTier);
}

/// There only signers' clocks keep a payment from being made twice.
#[test]
fn an_offline_signer_holds_no_key_of_a_wallet_on_tron() {
    let mut book = institution(&[4], |_| ());
    let plan = token_plan();
    assert_eq!(plan.participants, signers(&[4]));
    book.make_key(plan, 0x90);
    let on = |network| {
        let wallet = WALLET;
        let key = TOKEN_KEY;
        let tier = Tier::Hot;
        Command::CreateWallet { wallet, network, key, tier, person: MAKER }
    };
    book.refused(on(Network::TRON_NILE), Rule::WalletTier);
    book.put(on(Network::ETHEREUM_DEV)).unwrap();
}

#[test]
fn an_offline_signer_holds_only_keys_that_sign_in_one_visit() {
    let mut book = institution(&[2], |_| ());
    let proposal = proposal_id(1);
    let maker = MAKER;
    let expires_at = book.in_an_hour();
    let plan = frost_plan();
    let cosigners = Vec::new();
    let request = Command::RequestKey { proposal, plan, cosigners, maker, expires_at };
    book.refused(request, Rule::CeremonyPlan);
}

/// Offline signers would derive the same keys for both, so both wallets would have the same addresses.
#[test]
fn a_multisig_key_whose_id_ends_like_another_ones_is_refused() {
    let mut book = institution(&[1, 2], |_| ());
    wallet(&mut book, &[1, 2, 3], Tier::Cold).unwrap();
    let alike = KeyId(Uuid::from_u128(KEY.0.as_u128() | (1 << 40)));
    let plan = multisig_plan(alike, &signers(&[1, 2, 3]));
    book.refused(book.ask_multisig(plan, 0, proposal_id(2)), Rule::IdTaken);
}

/// Offline signers are no witnesses, so the others must cosign more.
#[test]
fn a_key_for_which_the_log_has_too_few_witnesses_is_refused() {
    let plan = || {
        let mut plan = multisig_plan(KEY, &signers(&[1, 2, 3, 4]));
        plan.threshold = 3;
        plan
    };
    let mut book = institution(&[1, 2], |charter| charter.witnessing.outside.clear());
    book.refused(book.ask_multisig(plan(), 0, proposal_id(1)), Rule::CeremonyPlan);
    let mut book = institution(&[1, 2], |_| ());
    book.put(book.ask_multisig(plan(), 0, proposal_id(1))).unwrap();
    let standing = book.state.charter.in_force().unwrap();
    assert_eq!((standing.witnesses(), standing.cosignatures(book.state.overlap(KEY))), (4, 4));
}

#[test]
fn an_offline_signer_never_becomes_a_connected_one() {
    let mut book = institution(&[1], |_| ());
    let offline = book.state.charter.in_force().unwrap().signers[&signer(1)].clone();
    let mut connected = offline.clone();
    connected.link = link(&witness_key_of(1));
    let mut renamed = connected.clone();
    renamed.id = signer(9);
    for (enrolment, rule) in [(connected, Rule::SignerState), (renamed, Rule::CharterInvalid)] {
        let subject = Subject::Signers(SignerChange::Enrol(enrolment));
        let proposal = proposal_id(1);
        let maker = MAKER;
        let expires_at = book.in_an_hour();
        book.refused(Command::Propose { proposal, subject, maker, expires_at }, rule);
    }
}
