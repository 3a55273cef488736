//! Decides wallet creation and address derivation.
//!
//! A wallet is one key on one network. Each derived address has an [`AddressPath`], and can be
//! assigned to the account that its deposits are credited to. The `extend_wallet` proposal gives a
//! key a *sibling* wallet on another EVM network, which *mirrors* (copies) the original wallet's
//! addresses to recover deposits sent to the wrong network.
//!
//! A wallet is either created at once with an existing key, or *planned*: approved together with a
//! new key, and created by the entry that records the key's proof of possession.

use super::{labels, pools};
use crate::{
    aggregates::{
        keys::key::{self, CeremonyPlan, KeyEvent, KeyScheme, Protocol},
        ledger::{
            deposit::Deposit,
            labels::LabelChanged,
            wallet::{
                self, ActiveWallet, AddressDerived, Created, DerivedAddress, PlannedWallet, Tier,
            },
        },
    },
    rules::{
        DecisionResult, Events, approvals::proposal, check_builds, check_trusted, keys::tiers,
        mainnet, transfers::own_node,
    },
    state::{State, Stream},
};
use std::collections::BTreeSet;
use strongroom_primitives::{
    AddressPath, Branch, ErrorCode, KeyId, LabelTarget, Network, Refusal, Role, SignatureKind,
    SignerId, UserId, WalletId, reasons,
};

/// The fewest participants of a default key: with fewer, losing one signer would lose the key.
const MIN_DEFAULT_PARTICIPANTS: usize = 3;
/// The most participants that [`CeremonyPlan::check`] accepts.
const MAX_PARTICIPANTS: usize = 10;

/// Returns the kind of on-chain signature that the protocol produces, or `None` if no network
/// accepts its signatures.
const fn signs_for(protocol: Protocol) -> Option<SignatureKind> {
    match protocol {
        Protocol::FrostSecp256k1Tr | Protocol::MultisigP2wsh | Protocol::MultisigP2tr => {
            Some(SignatureKind::Taproot)
        }
        Protocol::Pkcs11Secp256k1
        | Protocol::AwsKmsSecp256k1
        | Protocol::Dkls23Secp256k1
        | Protocol::MultisigSafe => Some(SignatureKind::Ecdsa),
        Protocol::FrostEd25519 | Protocol::Pkcs11Ed25519 | Protocol::VaultEd25519 => {
            Some(SignatureKind::Ed25519)
        }
        Protocol::Pkcs11P256 | Protocol::Pkcs11Rsa2048 => None,
    }
}

/// Returns the smallest threshold that is more than half of `participants`.
pub fn majority(participants: usize) -> u16 {
    u16::try_from((participants / 2).saturating_add(1)).unwrap_or(u16::MAX)
}

/// Chooses the participants of a new wallet's MPC key, which has a [`majority`] threshold.
///
/// They are the connected signers that may take new work, in the order of their labels. The higher
/// a key's threshold, the more witnesses must cosign the log before it signs. So the last signers
/// are left out if that lets the key tolerate an unavailable witness: four signers without outside
/// witnesses get a 2-of-3 key.
///
/// # Errors
///
/// [`ErrorCode::CeremonyPlan`] if fewer than three signers qualify.
pub fn default_participants(state: &State) -> Result<Vec<SignerId>, Refusal> {
    let governance = state.governance.in_force()?;
    let mut signers: Vec<SignerId> = governance.signers.keys().copied().collect();
    signers.retain(|id| {
        !governance.is_offline(*id)
            && check_trusted(state, [id]).is_ok()
            && check_builds(state, [id]).is_ok()
    });
    if signers.len() < MIN_DEFAULT_PARTICIPANTS {
        return ErrorCode::CeremonyPlan
            .refuse(reasons::default_key_lacks_signers(signers.len(), MIN_DEFAULT_PARTICIPANTS));
    }
    signers.sort_by_key(|id| state.labels.get(LabelTarget::Signer(*id)));
    let count = (MIN_DEFAULT_PARTICIPANTS..=signers.len().min(MAX_PARTICIPANTS))
        .rfind(|count| governance.cosignatures(majority(*count)) < governance.witnesses());
    signers.truncate(count.unwrap_or(MIN_DEFAULT_PARTICIPANTS));
    Ok(signers)
}

/// Checks that a key with these current `signers` and this many outside cosigners suits the network
/// and the tier, and that the policy admits the network.
pub(in crate::rules) fn check_key(
    state: &State,
    plan: &CeremonyPlan,
    cosigners: usize,
    signers: BTreeSet<SignerId>,
    network: Network,
    tier: Tier,
) -> Result<(), Refusal> {
    let governance = state.governance.in_force()?;
    let is_safe = plan.protocol == Protocol::MultisigSafe;
    if signs_for(plan.protocol) != Some(network.signs()) || (is_safe && !network.has_calls()) {
        return ErrorCode::WalletState
            .refuse(reasons::key_protocol_wrong_network(plan.protocol.name(), network));
    }
    tiers::check_durable_nonces(governance, network, tier, &signers)?;
    tiers::check_network(network, tier)?;
    tiers::check_air_gaps(governance, network, &signers)?;
    tiers::check_clocks(governance, network, tier, &signers)?;
    tiers::check_plan(state, plan, cosigners, tier, signers)?;
    governance.policy.check_admits(network)?;
    if is_safe {
        crate::rules::transfers::safe::check_wallet(state, network, tier)?;
    }
    mainnet::check_key(plan, cosigners, network)?;
    check_quorum_order(state, network)
}

/// Refuses the first wallet with real funds while one quorum could outvote a larger one. From then
/// on, each change of the quorums or the policy is checked instead.
pub(crate) fn check_quorum_order(state: &State, network: Network) -> Result<(), Refusal> {
    if !network.may_have_real_funds() || state.may_have_real_funds() {
        return Ok(());
    }
    let governance = state.governance.in_force()?;
    governance.quorums.check_order(&governance.policy)
}

/// Refuses a planned wallet that couldn't be created now, so that it never reaches approvers.
pub(in crate::rules) fn check_request(
    state: &State,
    plan: &CeremonyPlan,
    planned: &PlannedWallet,
    initiator: UserId,
) -> Result<(), Refusal> {
    state.governance.in_force()?.may(initiator, &[Role::Initiator])?;
    plan.check(&[])?;
    let signers = plan.participants.iter().copied().collect();
    check_key(state, plan, 0, signers, planned.network, planned.tier)?;
    pools::check_new_wallet(state, planned.pool, planned.network)?;
    let labeled = LabelTarget::Wallet(WalletId::planned(plan.key));
    planned.label.as_ref().map_or(Ok(()), |label| labels::check(state, labeled, label))
}

/// Creates the wallet that was planned for a key, if any, and fulfills its proposal. The same entry
/// records the key's proof.
///
/// The rules are checked again, because they may have changed since the request. A refusal abandons
/// the wallet but not the proof, which would otherwise be retried forever.
pub(in crate::rules) fn create_planned(state: &State, key_id: KeyId) -> DecisionResult {
    let Some(planned) = state.planned_wallets.get(&key_id) else { return Ok(Events::default()) };
    let events = planned_events(state, key_id, planned).unwrap_or_else(|refusal| {
        let abandoned = key::WalletAbandoned { reason: refusal.reason };
        Events::one(Stream::Key(key_id), KeyEvent::from(abandoned))
    });
    Ok(events.and(proposal::fulfilled(state.key(key_id).existing()?.proposal)))
}

fn planned_events(state: &State, key_id: KeyId, planned: &PlannedWallet) -> DecisionResult {
    let PlannedWallet { network, tier, pool, label } = planned.clone();
    let active = state.key(key_id).active()?;
    check_key(state, &active.plan, active.cosigners.len(), active.all_signers(), network, tier)?;
    let id = WalletId::planned(key_id);
    let created = Created { network, key: key_id, tier, pool };
    // The key aggregate would refuse the assignment, because it doesn't see this entry's proof.
    let assigned = Events::one(Stream::Key(key_id), KeyEvent::from(key::Assigned { wallet: id }));
    let events = state.decide_wallet(id, wallet::Command::Create(created))?.and(assigned);
    let events = events.and(pools::open_gas_station(state, pool, network)?);
    let Some(label) = label else { return Ok(events) };
    let changed = LabelChanged { labeled: LabelTarget::Wallet(id), label, proposal: None };
    Ok(events.and(labels::decide(state, changed)?))
}

/// Creates a wallet and assigns its key to it. The key must suit the network and the tier.
pub(in crate::rules) fn create_wallet(
    state: &State,
    id: WalletId,
    created: Created,
    initiator: UserId,
) -> DecisionResult {
    let Created { network, key: key_id, tier, pool } = created;
    state.governance.in_force()?.may(initiator, &[Role::Initiator])?;
    let active = state.key(key_id).active()?;
    if strongroom_primitives::id::is_derived(id.0) {
        return ErrorCode::WalletState.refuse(reasons::wallet_id_reserved_for_siblings());
    }
    check_key(state, &active.plan, active.cosigners.len(), active.all_signers(), network, tier)?;
    pools::check_new_wallet(state, pool, network)?;
    let events = state.decide_wallet(id, wallet::Command::Create(created))?;
    let events = events.and(pools::open_gas_station(state, pool, network)?);
    if let Some(wallet) = active.wallets.first() {
        return ErrorCode::KeyState.refuse(reasons::key_already_assigned(*wallet));
    }
    Ok(events.and(state.decide_key(key_id, key::Command::Assign(key::Assigned { wallet: id }))?))
}

/// Whether the wallet is limited to its key's own address. On account-based networks, further
/// addresses need child keys, and an HSM signs only with the key itself.
///
/// # Errors
///
/// Refuses if the wallet's key doesn't exist.
pub fn has_one_address(state: &State, wallet: &ActiveWallet) -> Result<bool, Refusal> {
    let key = state.key(wallet.key).existing()?;
    Ok(!wallet.network.funds().has_utxos() && key.plan.protocol.scheme() != KeyScheme::Threshold)
}

/// Returns the path of the wallet's next address on `branch`. The index is always 0 for a wallet
/// that has a single address.
///
/// # Errors
///
/// Refuses if the wallet is not active, or is a sibling, which has no addresses of its own.
pub fn next_path(state: &State, id: WalletId, branch: Branch) -> Result<AddressPath, Refusal> {
    let wallet = state.active_wallet(id)?;
    if let Some(sibling) = &wallet.sibling {
        return ErrorCode::AddressState.refuse(reasons::sibling_only_mirrors(sibling.original));
    }
    let is_single = has_one_address(state, wallet)?;
    Ok(AddressPath {
        branch,
        index: if is_single { 0 } else { wallet.addresses.next_index(branch) },
    })
}

/// Records a derived address and the account that owns it, if any. Repeating the command is a no-op
/// for Lightning, single-address and sibling wallets.
pub(in crate::rules) fn derive_address(
    state: &State,
    id: WalletId,
    derived: AddressDerived,
) -> DecisionResult {
    let wallet = state.active_wallet(id)?;
    if let Some(owner) = derived.account {
        let active_account = state.active_account(owner)?;
        if active_account.asset != wallet.network.native_asset() {
            return ErrorCode::AccountState
                .refuse(reasons::address_owner_wrong_asset(active_account.asset, wallet.network));
        }
        // Whatever the client paid to the address could then go only to a third party.
        if active_account.only_to.is_some() {
            return ErrorCode::AccountRestricted.refuse(reasons::address_owner_restricted());
        }
        pools::check_account(state, owner, id)?;
    }
    if let Some(sibling) = &wallet.sibling {
        check_mirrors(state, sibling.original, &derived)?;
        return state.decide_wallet(id, wallet::Command::Mirror(derived));
    }
    let requested = DerivedAddress { path: derived.path, account: derived.account };
    let is_known = wallet.addresses.get(&derived.address) == Some(&requested);
    // On our own Lightning node a client reuses one address, because it can have many invoices.
    if is_known && wallet.network.has_own_node() {
        wallet.check_not_rotated()?;
        return Ok(Events::default());
    }
    if wallet.network.has_own_node() && derived.path == AddressPath::OMNIBUS {
        own_node::check_owner(state, wallet.network, derived.account)?;
    }
    if !wallet.addresses.is_empty() && has_one_address(state, wallet)? {
        wallet.check_not_rotated()?;
        if is_known {
            return Ok(Events::default());
        }
        return ErrorCode::WalletSingleAddress.refuse(reasons::single_address_taken(id));
    }
    state.decide_wallet(id, wallet::Command::Derive(derived))
}

/// Checks that `original` has the same address at the same path, for the same client. Otherwise a
/// compromised server could claim a misdirected deposit for an accomplice.
fn check_mirrors(
    state: &State,
    original: WalletId,
    derived: &AddressDerived,
) -> Result<(), Refusal> {
    let source = state.active_wallet(original)?.address_at(derived.path);
    let Some((_, Some(owner))) = source.filter(|(address, _)| **address == derived.address) else {
        return ErrorCode::AddressState.refuse(reasons::sibling_only_mirrors(original));
    };
    let client = state.active_account(owner)?.client;
    let account = derived.account.map(|id| state.active_account(id)).transpose()?;
    if account.is_some_and(|account| account.client == client) {
        return Ok(());
    }
    ErrorCode::AddressState.refuse(reasons::mirror_client_mismatch(&derived.address, client))
}

/// Archives an empty wallet that no open transfer or deposit involves, or restores one.
pub(in crate::rules) fn archive(
    state: &State,
    id: WalletId,
    archived: bool,
    user: UserId,
) -> DecisionResult {
    state.governance.in_force()?.may(user, &[Role::Initiator])?;
    let is_in_use = || {
        let mut open = state.active_wallets().flat_map(|(from, _)| state.transfers_from(from));
        open.any(|(_, request)| request.intent.wallet == id || request.kind.receiver() == Some(id))
            || state.deposits.values().any(|deposit| match deposit {
                Deposit::Confirming(seen) | Deposit::PendingScreening { seen, .. } => {
                    seen.wallet == id
                }
                Deposit::Unknown
                | Deposit::Credited(_)
                | Deposit::Reverted(_)
                | Deposit::Finalized => false,
            })
    };
    if archived && is_in_use() {
        return ErrorCode::WalletState.refuse(reasons::archived_wallet_in_use());
    }
    state.decide_wallet(id, wallet::Command::Archive(wallet::ArchiveChanged { archived, user }))
}
