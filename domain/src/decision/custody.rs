//! Accounts, wallets, addresses and deposits, and whether signers can be reached. The server first
//! records a deposit that it sees in a block. The client and the wallet are credited once the
//! deposit has enough confirmations, compliance has cleared it, and observers have seen it. A
//! reorganisation can take it back.

use super::{Events, clearance, moves, observers, own_node, tiers};
use crate::{
    AccountId, Address, AddressPath, Aggregate as _, Asset, Branch, ClientId, DepositId,
    FundsModel, Intent, KeyId, Network, PersonId, Refusal, Rule, SignatureKind, SignerId, State,
    Stream, WalletId,
    account::{self, Account, NameRequested},
    aggregate::existing_or_new,
    charter::Role,
    deposit::{self, Deposit, DepositEvent, DepositSeen, Origin},
    key::{self, Custody, Key, Protocol},
    signer,
    wallet::{
        self, AddressDerived, Coin, Created, DerivedAddress, FundsReceived, FundsReversed, Holding,
        OutPoint, Wallet, WalletEvent,
    },
};

/// The most accounts of a client, because signers keep them all in memory.
const MAX_ACCOUNTS: u32 = 10_000;

pub(crate) fn account(state: &State, id: AccountId) -> Result<&Account, Refusal> {
    state
        .accounts
        .get(&id)
        .ok_or_else(|| Refusal::new(Rule::AccountState, "there is no such account"))
}

pub(crate) fn wallet(state: &State, id: WalletId) -> Result<&Wallet, Refusal> {
    state.wallets.get(&id).ok_or_else(|| Refusal::new(Rule::WalletState, "there is no such wallet"))
}

pub(crate) fn key(state: &State, id: KeyId) -> Result<&Key, Refusal> {
    state.keys.get(&id).ok_or_else(|| Refusal::new(Rule::KeyState, "there is no such key"))
}

pub(super) fn open_account(
    state: &State,
    id: AccountId,
    client: ClientId,
    asset: Asset,
    initiator: PersonId,
) -> Result<Events, Refusal> {
    state.charter.in_force()?.may(initiator, &[Role::Initiator])?;
    open(state, id, client, asset)
}

fn open(state: &State, id: AccountId, client: ClientId, asset: Asset) -> Result<Events, Refusal> {
    if !asset.is_native() {
        check_admitted(state, asset)?;
        let expected_id = AccountId::of(client, asset);
        if id != expected_id {
            let reason = format!("the client's account in {asset} has the id {expected_id}");
            return Err(Refusal::new(Rule::AccountState, reason));
        }
    } else if crate::id::is_derived(id.0) {
        // Otherwise it could take the id of an account in a token, and get its deposits as native
        // coins.
        let reason = "ids of UUID version 8 are for accounts in tokens: use a random one";
        return Err(Refusal::new(Rule::AccountState, reason));
    }
    // Deposits open accounts in tokens, and must not be refused. There can't be many of these,
    // because the policy names the tokens.
    let is_limited = asset.is_native() || asset.item().is_some();
    if is_limited && state.account_holders.get(&client).is_some_and(|count| *count >= MAX_ACCOUNTS)
    {
        let reason = format!("client {client} has {MAX_ACCOUNTS} accounts, and can't have more");
        return Err(Refusal::new(Rule::CountLimit, reason));
    }
    let account = existing_or_new(&state.accounts, &id);
    let events = account.decide(account::Command::Open { client, asset })?;
    Ok(Events::default().with(Stream::Account(id), events))
}

/// Checks that money which was withheld from a client goes where compliance officers said.
pub(super) fn check_restricted(state: &State, intent: &Intent) -> Result<(), Refusal> {
    for id in intent.payers() {
        let only_to = &account(state, id)?.claim()?.only_to;
        if let Some(to) = only_to.as_ref().filter(|to| **to != intent.destination) {
            let reason = format!("the money in account {id} can only go to {to}");
            return Err(Refusal::new(Rule::AccountRestricted, reason));
        }
    }
    Ok(())
}

/// Records that a supervisor asked for a client's name. The log has neither names nor the answer.
pub(super) fn request_name(
    state: &State,
    id: AccountId,
    requested: NameRequested,
) -> Result<Events, Refusal> {
    state.charter.in_force()?.may(requested.person, &[Role::Regulator, Role::Auditor])?;
    let events = account(state, id)?.decide(account::Command::RequestName(requested))?;
    Ok(Events::default().with(Stream::Account(id), events))
}

/// Refuses tokens that the policy doesn't admit.
pub(super) fn check_admitted(state: &State, asset: Asset) -> Result<(), Refusal> {
    let tokens = &state.charter.in_force()?.policy.tokens;
    if asset.is_native() || tokens.get(asset).is_some() {
        return Ok(());
    }
    let reason = if tokens.0.contains_key(&asset) {
        format!("{asset} is a collection: name one of its items, such as {asset}#1")
    } else {
        format!("the policy doesn't admit {asset}: a quorum must add the token first")
    };
    Err(Refusal::new(Rule::TokenUnknown, reason))
}

/// Returns the account that gets a deposit at an address of account `owner`. For a token, this is
/// the same client's account in that token.
pub fn credited_account(
    state: &State,
    owner: AccountId,
    asset: Asset,
) -> Result<AccountId, Refusal> {
    let claim = account(state, owner)?.claim()?;
    Ok(if claim.asset == asset { owner } else { AccountId::of(claim.client, asset) })
}

/// Whether a client can be credited with an asset. Anybody can send thousands of worthless items of a collection, and
/// each is an asset of its own that stays in the log. So an item counts only if the client's account in it was opened
/// before.
pub fn can_credit(state: &State, account: AccountId, asset: Asset) -> bool {
    asset.item().is_none() || state.accounts.contains_key(&account)
}

/// Returns the kind of signature that keys of this protocol make for networks, if any.
const fn signs_for(protocol: Protocol) -> Option<SignatureKind> {
    match protocol {
        Protocol::FrostSecp256k1Tr | Protocol::MultisigP2wsh | Protocol::MultisigP2tr => {
            Some(SignatureKind::Taproot)
        }
        Protocol::Pkcs11Secp256k1 | Protocol::Dkls23Secp256k1 => Some(SignatureKind::Ecdsa),
        Protocol::FrostEd25519 | Protocol::Pkcs11Ed25519 | Protocol::VaultEd25519 => {
            Some(SignatureKind::Ed25519)
        }
        Protocol::Pkcs11P256 | Protocol::Pkcs11Rsa2048 => None,
    }
}

pub(super) fn create_wallet(
    state: &State,
    id: WalletId,
    created: Created,
    initiator: PersonId,
) -> Result<Events, Refusal> {
    let Created { network, key: key_id, tier } = created;
    let charter = state.charter.in_force()?;
    charter.may(initiator, &[Role::Initiator])?;
    let key = key(state, key_id)?;
    let active = key.active()?;
    let protocol = active.plan.protocol;
    if signs_for(protocol) != Some(network.signs()) {
        let reason = format!("a {} key can't sign for {network}", protocol.name());
        return Err(Refusal::new(Rule::WalletState, reason));
    }
    tiers::check_network(network, tier)?;
    tiers::check_clocks(charter, network, &active.all_signers())?;
    tiers::check(state, active, tier, active.all_signers())?;
    let wallet = existing_or_new(&state.wallets, &id);
    let events = wallet.decide(wallet::Command::Create(created))?;
    let assigned = key.decide(key::Command::Assign(key::Assigned { wallet: id }))?;
    Ok(Events::default().with(Stream::Wallet(id), events).with(Stream::Key(key_id), assigned))
}

/// Whether a wallet has only its key's own address. On networks with accounts, other addresses
/// belong to child keys, and an HSM signs only with the key itself.
fn has_one_address(state: &State, holding: &Holding) -> Result<bool, Refusal> {
    let key = key(state, holding.key)?.existing()?;
    Ok(match holding.network.funds() {
        FundsModel::Outputs => false,
        FundsModel::Nonces | FundsModel::Plain | FundsModel::Expiring | FundsModel::Pooled => {
            key.plan.protocol.custody() != Custody::Shares
        }
    })
}

/// Returns the path of the wallet's next address on a branch. A wallet with one address gives the
/// same again.
pub fn next_path(state: &State, id: WalletId, branch: Branch) -> Result<AddressPath, Refusal> {
    let holding = wallet(state, id)?.holding()?;
    let is_single = has_one_address(state, holding)?;
    Ok(AddressPath {
        branch,
        index: if is_single { 0 } else { holding.addresses.next_index(branch) },
    })
}

pub(super) fn derive_address(
    state: &State,
    id: WalletId,
    derived: AddressDerived,
) -> Result<Events, Refusal> {
    let wallet = wallet(state, id)?;
    let holding = wallet.holding()?;
    if let Some(owner) = derived.account {
        let claim = account(state, owner)?.claim()?;
        if claim.asset != holding.network.native_asset() {
            let reason =
                format!("the account is in {}, the wallet on {}", claim.asset, holding.network);
            return Err(Refusal::new(Rule::AccountState, reason));
        }
    }
    let requested = DerivedAddress { path: derived.path, account: derived.account };
    let is_known = holding.addresses.get(&derived.address) == Some(&requested);
    // A client needs only one address at our own node, because it can have many invoices.
    if is_known && holding.network.has_own_node() {
        holding.check_not_rotated()?;
        return Ok(Events::default());
    }
    if holding.network.has_own_node() && derived.path == AddressPath::OWN {
        own_node::check_owner(state, holding.network, derived.account)?;
    }
    if !holding.addresses.is_empty() && has_one_address(state, holding)? {
        holding.check_not_rotated()?;
        if is_known {
            return Ok(Events::default());
        }
        let reason = "this wallet has only one address, and it belongs to another account: create \
                       another wallet, with its own key";
        return Err(Refusal::new(Rule::WalletSingleAddress, reason));
    }
    let events = wallet.decide(wallet::Command::Derive(derived))?;
    Ok(Events::default().with(Stream::Wallet(id), events))
}

/// Records that the server can't reach a signer any more.
pub(super) fn lose(state: &State, id: SignerId, reason: String) -> Result<Events, Refusal> {
    let signer = existing_or_new(&state.signers, &id);
    let events = signer.decide(signer::Command::Lose { reason })?;
    Ok(Events::default().with(Stream::Signer(id), events))
}

/// Records a deposit that the server saw on its chain.
pub(super) fn see(state: &State, id: DepositId, seen: DepositSeen) -> Result<Events, Refusal> {
    if seen.origin == Origin::Difference {
        let reason = "only a quorum can credit a difference as a deposit";
        return Err(Refusal::new(Rule::DepositState, reason));
    }
    // If the server has lost its place, it reads old blocks again, now also for tokens that were
    // admitted since. A quorum may have credited those as a difference. A hostile server could also
    // call a deposit undone, have its money credited as a difference, and then see it again.
    let network = wallet(state, seen.wallet)?.holding()?.network;
    let height = seen.block.height;
    if !state.has_deposit_in_block(id)
        && network.funds() != FundsModel::Outputs
        && state.reconciliation.would_credit_twice(seen.wallet, seen.asset, height)
    {
        let reason = "it is part of a difference that a quorum has credited or can credit: \
                       resolve that, if it is open, to credit the deposit instead";
        return Err(Refusal::new(Rule::DifferenceState, reason));
    }
    if state.may_have_forgotten(id, network, height) {
        let reason = format!(
            "deposits in block {height} are forgotten, so this one may have been credited: if the log lacks it, \
             reconciliation finds a difference"
        );
        return Err(Refusal::new(Rule::DepositState, reason));
    }
    if !state.deposits.contains_key(&id) {
        own_node::check_arrival(state, &seen)?;
    }
    record(state, id, seen)
}

/// Records a deposit, and opens the client's account in its token if there is none. Only the server saw the
/// deposit, so everything that the log knows about its address, account and asset is compared first.
fn record(state: &State, id: DepositId, seen: DepositSeen) -> Result<Events, Refusal> {
    let holding = wallet(state, seen.wallet)?.holding()?;
    if id != DepositId::of(holding.network, &seen.place) {
        let reason = "a deposit's id must be derived from its network and place";
        return Err(Refusal::new(Rule::DepositState, reason));
    }
    let derived = holding.addresses.get(&seen.address);
    let owner = derived.and_then(|derived| derived.account);
    let account = owner.map(|owner| credited_account(state, owner, seen.asset)).transpose()?;
    if account != Some(seen.account) {
        let reason = format!("{} is no deposit address of account {}", seen.address, seen.account);
        return Err(Refusal::new(Rule::AddressState, reason));
    }
    if !holding.network.holds(seen.asset) {
        let reason = format!("{} isn't an asset of {}", seen.asset, holding.network);
        return Err(Refusal::new(Rule::DepositState, reason));
    }
    check_admitted(state, seen.asset)?;
    if !seen.asset.is_native()
        && holding.network.funds() == FundsModel::Outputs
        && seen.place != DepositSeen::place_in(DepositSeen::transaction(&seen.place), seen.asset)
    {
        let reason = "the place of a token in a UTXO is `<outpoint>#<symbol>`";
        return Err(Refusal::new(Rule::DepositState, reason));
    }
    if !can_credit(state, seen.account, seen.asset) {
        let reason = format!("open the client's account in {} first", seen.asset);
        return Err(Refusal::new(Rule::AccountState, reason));
    }
    if seen.amount.is_zero() {
        return Err(Refusal::new(Rule::AmountInvalid, "a deposit can't have the amount 0"));
    }
    if moves::is_move(state, holding.network, &seen.place) {
        let reason = "it is an internal move, and nobody's deposit";
        return Err(Refusal::new(Rule::InternalMove, reason));
    }
    let mut decision = Events::default();
    if let (None, Some(owner)) = (state.accounts.get(&seen.account), owner) {
        let client = self::account(state, owner)?.claim()?.client;
        decision.join(open(state, seen.account, client, seen.asset)?);
    }
    let deposit = existing_or_new(&state.deposits, &id);
    let events = deposit.decide(deposit::Command::See(seen))?;
    Ok(decision.with(Stream::Deposit(id), events))
}

pub(super) fn seen(state: &State, id: DepositId) -> Result<&DepositSeen, Refusal> {
    find(state, id).map(|seen_deposit| seen_deposit.seen)
}

/// A deposit, with what the server saw of it on the chain.
#[derive(Clone, Copy)]
pub(super) struct SeenDeposit<'a> {
    pub(super) id: DepositId,
    pub(super) deposit: &'a Deposit,
    pub(super) seen: &'a DepositSeen,
}

pub(super) fn find(state: &State, id: DepositId) -> Result<SeenDeposit<'_>, Refusal> {
    let refusal = |reason| Refusal::new(Rule::DepositState, reason);
    let deposit = state.deposits.get(&id);
    let deposit = deposit.ok_or_else(|| refusal("there is no such deposit"))?;
    let settled = || refusal("the deposit is settled: no reorganisation is expected to undo it");
    Ok(SeenDeposit { id, deposit, seen: deposit.seen().ok_or_else(settled)? })
}

pub(super) fn credit(state: &State, id: DepositId, confirmations: u32) -> Result<Events, Refusal> {
    let seen_deposit = find(state, id)?;
    let is_cleared = clearance::clears_deposit(state, seen_deposit)?
        && observers::check_deposit_observed(state, id).is_ok();
    credit_if_cleared(state, seen_deposit, confirmations, is_cleared)
}

/// Records and credits a deposit that a quorum agreed to. It was final when reconciliation found
/// it.
pub(crate) fn credit_at_once(
    state: &State,
    seen: &DepositSeen,
    decision: &mut Events,
) -> Result<(), Refusal> {
    let network = wallet(state, seen.wallet)?.holding()?.network;
    let id = DepositId::of(network, &seen.place);
    if state.deposits.contains_key(&id) {
        return Err(Refusal::new(Rule::DepositState, "there is such a deposit already"));
    }
    let confirmations = required_confirmations(state, network)?;
    decision.join(record(state, id, seen.clone())?);
    let deposit = Deposit::Confirming(Box::new(seen.clone()));
    let seen_deposit = SeenDeposit { id, deposit: &deposit, seen };
    decision.join(credit_if_cleared(state, seen_deposit, confirmations, true)?);
    Ok(())
}

fn required_confirmations(state: &State, network: Network) -> Result<u32, Refusal> {
    let policy = &state.charter.in_force()?.policy;
    policy.confirmations.get(&network).copied().ok_or_else(|| {
        let reason = format!("the policy names no confirmations for {network}");
        Refusal::new(Rule::PolicyInvalid, reason)
    })
}

/// Credits the client and the wallet. Until compliance and observers clear the deposit, it only records that there are
/// enough confirmations.
fn credit_if_cleared(
    state: &State,
    SeenDeposit { id, deposit, seen }: SeenDeposit<'_>,
    confirmations: u32,
    is_cleared: bool,
) -> Result<Events, Refusal> {
    let wallet = wallet(state, seen.wallet)?;
    let holding = wallet.holding()?;
    let required = required_confirmations(state, holding.network)?;
    let credit = deposit::Command::Credit { confirmations, required, is_cleared };
    let credited = deposit.decide(credit)?;
    if !is_cleared {
        return Ok(Events::default().with(Stream::Deposit(id), credited));
    }
    let funds = received(state, id, seen)?;
    let account_id = seen.account;
    let amount = seen.amount;
    let credit =
        account::Command::Credit { account: account_id, deposit: id, wallet: seen.wallet, amount };
    let posted = account(state, account_id)?.decide(credit)?;
    Ok(Events::default()
        .with(Stream::Deposit(id), credited)
        .with(Stream::Account(account_id), posted)
        .with(Stream::Wallet(seen.wallet), funds))
}

/// Returns what a wallet gets with a final deposit.
pub(crate) fn received(
    state: &State,
    id: DepositId,
    seen: &DepositSeen,
) -> Result<Vec<WalletEvent>, Refusal> {
    let wallet = wallet(state, seen.wallet)?;
    let holding = wallet.holding()?;
    let asset = seen.asset;
    let amount = seen.amount;
    // A token's contract can report deposits that it lets nobody spend.
    if !asset.is_native() && state.reconciliation.lacks(seen.wallet, asset) {
        let reason = format!(
            "the wallet has less of {asset} on its chain than in the log: that difference must be \
             resolved first"
        );
        return Err(Refusal::new(Rule::DifferenceState, reason));
    }
    match holding.network.funds() {
        // The UTXO is added when its native coins are credited.
        FundsModel::Outputs if !asset.is_native() => Ok(Vec::new()),
        FundsModel::Outputs => wallet.decide(wallet::Command::AddCoin(coin(state, holding, seen)?)),
        FundsModel::Nonces | FundsModel::Plain | FundsModel::Expiring | FundsModel::Pooled => {
            let path = balance_of(holding, &seen.address)?;
            let received = FundsReceived { deposit: id, path, asset, amount };
            wallet.decide(wallet::Command::Receive(received))
        }
    }
}

pub(super) fn path_of(holding: &Holding, address: &Address) -> Result<AddressPath, Refusal> {
    let unknown =
        || Refusal::new(Rule::AddressState, format!("{address} is no address of the wallet"));
    Ok(holding.addresses.get(address).ok_or_else(unknown)?.path)
}

/// The address whose balance has what arrives at this one.
pub(super) fn balance_of(holding: &Holding, address: &Address) -> Result<AddressPath, Refusal> {
    match holding.network.funds() {
        FundsModel::Pooled => Ok(AddressPath::OWN),
        FundsModel::Outputs | FundsModel::Nonces | FundsModel::Plain | FundsModel::Expiring => {
            path_of(holding, address)
        }
    }
}

fn outpoint(seen: &DepositSeen) -> Result<OutPoint, Refusal> {
    seen.place
        .parse()
        .map_err(|error: wallet::OutPointError| Refusal::new(Rule::DepositState, error.to_string()))
}

/// The deposits of tokens that were seen in the same output as these native coins.
fn tokens_beside<'a>(
    state: &'a State,
    native: &DepositSeen,
) -> Result<Vec<SeenDeposit<'a>>, Refusal> {
    let network = native.asset.network();
    let tokens = state.charter.in_force()?.policy.tokens.on(network).filter_map(|(asset, _)| {
        let id = DepositId::of(network, &DepositSeen::place_in(&native.place, asset));
        // A server could invent a token, and call it undone before observers look at it.
        let deposit = state.deposits.get(&id).filter(|_| state.has_deposit_in_block(id))?;
        Some(SeenDeposit { id, deposit, seen: deposit.seen()? })
    });
    Ok(tokens.collect())
}

/// The tokens in the UTXO of a deposit of native coins that aren't credited yet.
pub(crate) fn uncredited_tokens<'a>(
    state: &'a State,
    seen: &DepositSeen,
) -> Result<Vec<(DepositId, &'a DepositSeen)>, Refusal> {
    if !seen.asset.is_native() || seen.asset.network().funds() != FundsModel::Outputs {
        return Ok(Vec::new());
    }
    let is_uncredited =
        |deposit: &Deposit| matches!(deposit, Deposit::Confirming(_) | Deposit::Checking { .. });
    let tokens = tokens_beside(state, seen)?.into_iter();
    Ok(tokens
        .filter(|token| is_uncredited(token.deposit))
        .map(|token| (token.id, token.seen))
        .collect())
}

/// The UTXO of a deposit of native coins, with the tokens that were seen in the same output.
fn coin(state: &State, holding: &Holding, seen: &DepositSeen) -> Result<Coin, Refusal> {
    let tokens = tokens_beside(state, seen)?.into_iter();
    Ok(Coin {
        outpoint: outpoint(seen)?,
        amount: seen.amount,
        tokens: tokens.map(|token| (token.seen.asset, token.seen.amount)).collect(),
        path: path_of(holding, &seen.address)?,
    })
}

/// Takes back a deposit that isn't on its chain any more, even if the account can't cover it.
pub(super) fn reorganise(state: &State, id: DepositId) -> Result<Events, Refusal> {
    let SeenDeposit { deposit, seen, .. } = find(state, id)?;
    let events: Vec<DepositEvent> = deposit.decide(deposit::Command::Reorganise)?;
    let mut decision = Events::default().with(Stream::Deposit(id), events);
    if matches!(deposit, Deposit::Credited(_)) {
        let wallet = wallet(state, seen.wallet)?;
        let holding = wallet.holding()?;
        let account_id = seen.account;
        let asset = seen.asset;
        let amount = seen.amount;
        let reverse = account::Command::Reverse {
            account: account_id,
            deposit: id,
            wallet: seen.wallet,
            amount,
        };
        let funds = match holding.network.funds() {
            FundsModel::Outputs if !asset.is_native() => Vec::new(),
            FundsModel::Outputs => wallet.decide(wallet::Command::RemoveCoin(outpoint(seen)?))?,
            FundsModel::Nonces | FundsModel::Plain | FundsModel::Expiring | FundsModel::Pooled => {
                let path = balance_of(holding, &seen.address)?;
                let reversed = FundsReversed { deposit: id, path, asset, amount };
                wallet.decide(wallet::Command::Reverse(reversed))?
            }
        };
        decision.add(Stream::Account(account_id), account(state, account_id)?.decide(reverse)?);
        decision.add(Stream::Wallet(seen.wallet), funds);
    }
    Ok(decision)
}
