//! Client accounts, wallets, labels and deposit addresses. A Lightning wallet belongs to one of the
//! institution's own nodes, so this module also creates invoices, and opens and closes channels.

use serde_json::Value;
use strongroom_api_types::requests::{
    ChangeLabel, CreateWallet, DeriveAddress, MoveChannel, OpenAccount, StatedReason,
};
use strongroom_chains::key_address;
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Branch, ClientId, Command, ErrorCode, Intent,
    InternalTransferLimits, KeyId, Network, Pool, PoolKind, Priority, ProposalId, Refusal,
    SignerId, State, Timestamp, TransferId, WalletId,
    account::{AccountKind, NameRequested},
    check_label, default_participants, gas_station_account,
    governance::Role,
    has_one_address,
    key::{CeremonyPlan, Protocol},
    labels::LabelTarget,
    majority, next_path, node_headroom,
    policy::Label,
    reasons::account_kind_mismatch,
    transfer::{InternalRequested, InternalTransfer},
    wallet::{AddressDerived, PlannedWallet, Tier},
};
use strongroom_projections::{ADDRESS, ADDRESSES, AddressRow, Page, Row, objects};
use strongroom_rpc::Liquidity;
use uuid::Uuid;

use crate::{
    application::{
        ApiError, Application, Call, Caller, IdempotentRequest, OnMirror, Operation, WriteKind,
        objects::Rendered,
        operation::{get, post},
        views,
    },
    op::{Audience, Op},
    reasons,
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    [about_accounts(), about_wallets(), about_own_nodes(), about_labels()].concat()
}

fn about_accounts() -> Vec<Operation> {
    vec![
        post(
            Op::OpenAccount,
            "/api/v1/accounts",
            Audience::Public,
            OnMirror::Forward(WriteKind::Creation, |mirror, write| {
                Box::pin(mirror.forward_account(write))
            }),
            Application::open_account,
        )
        .published_as("create_account")
        .describe(
            "Opens a client account or a house account.",
            "A client account is what the institution owes a client in one asset. A house \
             account holds the institution's own funds, which are not liabilities. If the client \
             already has an account in the asset, this returns it, unless `additional` is true.",
        )
        .roles(&[Role::Initiator])
        .for_one_client()
        .pages(&["/clients/new"])
        .status(201),
        post(
            Op::RequestName,
            "/api/v1/accounts/{id}/name-requests",
            Audience::Admin,
            OnMirror::NotServed,
            Application::request_name,
        )
        .describe(
            "Requests the identity of an account's client from the institution.",
            "A regulator or auditor can do this. The request is recorded in the log. The log \
             has no names, so the institution responds outside of this API.",
        )
        .roles(&[Role::Auditor, Role::Regulator])
        .status(201),
    ]
}

fn about_wallets() -> Vec<Operation> {
    vec![
        post(
            Op::CreateWallet,
            "/api/v1/wallets",
            Audience::Public,
            OnMirror::Forward(WriteKind::Creation, |mirror, write| {
                Box::pin(mirror.forward_wallet(write))
            }),
            Application::create_wallet,
        )
        .describe(
            "Creates a wallet.",
            "A wallet is one key on one blockchain, with all of its addresses. Without `key_id`, \
             this opens one approval request for a new MPC key and the wallet, which becomes \
             `active` by itself once signers have generated the key.",
        )
        .roles(&[Role::Initiator])
        .step_up()
        .status(201),
        post(
            Op::DeriveAddress,
            "/api/v1/wallets/{id}/addresses",
            Audience::Public,
            OnMirror::Forward(WriteKind::Creation, |mirror, write| {
                Box::pin(mirror.forward_address(write))
            }),
            Application::derive_address,
        )
        .published_as("create_address")
        .describe(
            "Creates an address at which a client can deposit.",
            "Send `client_id` or `account_id`. With `client_id`, the client's account in the \
             network's native asset is opened on first use, and only a house client can get \
             the omnibus address of a shared wallet.",
        )
        .roles(&[Role::Initiator])
        .for_one_client()
        .status(201),
    ]
}

fn about_own_nodes() -> Vec<Operation> {
    vec![
        post(
            Op::MoveChannel,
            "/api/v1/wallets/{id}/channels",
            Audience::Admin,
            OnMirror::NotServed,
            Application::move_channel,
        )
        .describe(
            "Opens or closes a payment channel of the wallet's own node.",
            "The policy names the nodes to which it may open channels, and limits what they \
             cost.",
        )
        .roles(&[Role::Initiator, Role::SecurityOfficer, Role::KeyCustodian])
        .step_up()
        .status(202),
        get(
            Op::ReadNode,
            "/api/v1/wallets/{id}/node",
            Audience::Admin,
            OnMirror::NotServed,
            |application, call| async move {
                application.liquidity(call.id()?).await.map(views::node_liquidity)
            },
        )
        .describe("Returns the liquidity of the wallet's own node.", ""),
    ]
}

fn about_labels() -> Vec<Operation> {
    vec![
        post(
            Op::ChangeLabel,
            "/api/v1/labels",
            Audience::Public,
            OnMirror::Forward(WriteKind::Change, |mirror, write| {
                Box::pin(mirror.forward_label(write))
            }),
            Application::change_label,
        )
        .describe(
            "Sets the label of a wallet, signer, client or account.",
            "If a wallet or a signer has one already, a quorum must approve another: use \
             `POST /api/v1/approvals`. The policy contains the labels of destinations.",
        )
        .roles(&[Role::Initiator]),
    ]
}

impl Application {
    async fn open_account(
        self,
        call: Call<OpenAccount>,
    ) -> Result<Rendered<objects::Account>, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        // A caller that is limited to some clients can't add another one.
        Self::require_client(&caller, request.client_id, || {
            Refusal::new(ErrorCode::RoleMissing, reasons::credential_limited_to_clients()).into()
        })?;
        if let Some(client) = request.client_id {
            self.require_known_client(&caller, client)?;
        }
        let client = request.client_id.unwrap_or_else(|| ClientId(Uuid::now_v7()));
        let (account, client) =
            self.find_or_open_account(&caller, idempotency.clone(), client, &request).await?;
        // If the server stops before it has set the labels, a retry of the request sets them.
        self.label_new(&caller, idempotency.clone(), LabelTarget::Account(account), request.label)
            .await?;
        self.label_new(&caller, idempotency, LabelTarget::Client(client), request.client_label)
            .await?;
        self.written(&caller, account).await
    }

    /// Returns the requested account with its client, who in a retry is that of the first request.
    ///
    /// A client's first account in an asset has a derived ID, which auto-approvers can compute.
    /// Only additional accounts have random IDs.
    async fn find_or_open_account(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        client: ClientId,
        request: &OpenAccount,
    ) -> Result<(AccountId, ClientId), ApiError> {
        let &OpenAccount { asset, additional, .. } = request;
        if additional && !asset.is_native() {
            let problem = "a client can have only one account in a token, so omit this field";
            return Err(ApiError::invalid_field("additional", problem));
        }
        let derived = AccountId::derive(client, asset);
        let exists = || self.client_of(derived).is_some();
        let inherited = self.bus().read(|state| state.account_kind(client));
        let kind = request.kind.or(inherited).unwrap_or(AccountKind::Client);
        let key = idempotency.clone().into_key(caller);
        if additional || !exists() || self.bus().stored_outcome(&key).await?.is_some() {
            let account = if additional && exists() { AccountId(Uuid::now_v7()) } else { derived };
            let command = Command::OpenAccount { account, client, asset, kind, user: caller.user };
            match self.create(caller, idempotency, command, (account, client)).await {
                // A concurrent request or a deposit has opened it.
                Err(ApiError::Refused(_)) if !additional && exists() => {}
                opened => return opened,
            }
        }
        self.bus().read(|state| check_same_account(state, client, kind, request))?;
        Ok((derived, client))
    }

    /// Records a request for a client's identity. The institution responds through the channel that
    /// it has agreed on with its supervisor.
    async fn request_name(
        self,
        call: Call<StatedReason>,
    ) -> Result<views::NameRequested, ApiError> {
        let account: AccountId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let requested = NameRequested { user: caller.user, reason: request.reason };
        let command = Command::RequestName { account, requested };
        let response = views::NameRequested { account: account.to_string(), position: None };
        self.respond(&caller, idempotency, command, response).await
    }
}

/// Fails if a request describes another account than the one that the client has in its asset.
fn check_same_account(
    state: &State,
    client: ClientId,
    kind: AccountKind,
    request: &OpenAccount,
) -> Result<(), ApiError> {
    if let Some(existing) = state.account_kind(client).filter(|existing| *existing != kind) {
        let reason = account_kind_mismatch(client, existing.name(), kind.name());
        return Err(Refusal::new(ErrorCode::AccountState, reason).into());
    }
    let account = LabelTarget::Account(AccountId::derive(client, request.asset));
    match state.labels.get(account).zip(request.label.as_ref()) {
        Some((existing, requested)) if existing != requested => {
            let reason = reasons::account_exists_with_other_label(request.asset, existing.as_str());
            Err(Refusal::new(ErrorCode::AccountState, reason).into())
        }
        _ => Ok(()),
    }
}

/// Returns whether a wallet holds only one client's funds. That client owns all of its addresses.
pub(in crate::application) fn is_dedicated(state: &State, wallet: WalletId) -> bool {
    let active_wallet = state.wallets.get(&wallet).and_then(|wallet| wallet.active().ok());
    active_wallet.is_some_and(|wallet| wallet.pool.kind() == PoolKind::Dedicated)
}

/// The owner that a request for an address names.
#[derive(Clone, Copy)]
enum AddressOwner {
    Client(ClientId),
    Account(AccountId),
}

impl Application {
    async fn create_wallet(
        self,
        call: Call<CreateWallet>,
    ) -> Result<Rendered<objects::Wallet>, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        let CreateWallet { network, key_id, participants, threshold, tier, label, pool } = request;
        let (tier, pool) = (tier.unwrap_or(Tier::Hot), pool.unwrap_or_default());
        if pool == Pool::House {
            // The wallet opens an account for this client, which would otherwise have no name.
            let client = Label::house_pool_client();
            self.create_house_client(&caller, idempotency.clone(), client, PoolKind::House).await?;
        }
        let Some(key) = key_id else {
            let planned = PlannedWallet { network, tier, label, pool };
            let wallet =
                self.request_wallet(&caller, idempotency, planned, participants, threshold).await?;
            return self.written(&caller, wallet).await;
        };
        if participants.is_some() || threshold.is_some() {
            let field = if participants.is_some() { "participants" } else { "threshold" };
            let problem = "this field describes a new key, so omit either it or `key_id`";
            return Err(ApiError::invalid_field(field, problem));
        }
        let wallet = WalletId(Uuid::now_v7());
        // Refuses a label that another wallet has, before the wallet is created. A repeated request
        // isn't checked, because the wallet that it created the first time has the label already.
        if let Some(label) = &label
            && self.bus().stored_outcome(&idempotency.clone().into_key(&caller)).await?.is_none()
        {
            self.bus().read(|state| check_label(state, LabelTarget::Wallet(wallet), label))?;
        }
        let command = Command::CreateWallet { wallet, network, key, tier, user: caller.user, pool };
        let wallet = self.create(&caller, idempotency.clone(), command, wallet).await?;
        self.label_new(&caller, idempotency, LabelTarget::Wallet(wallet), label).await?;
        self.written(&caller, wallet).await
    }

    /// Opens one proposal for a new MPC key and its wallet.
    async fn request_wallet(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        wallet: PlannedWallet,
        participants: Option<Vec<SignerId>>,
        threshold: Option<u16>,
    ) -> Result<WalletId, ApiError> {
        let network = wallet.network;
        if network.has_own_node() {
            let problem = format!("required on {network}. Create it with `POST /api/v1/keys`");
            return Err(ApiError::invalid_field("key_id", problem));
        }
        let participants =
            participants.map_or_else(|| self.bus().read(default_participants), Ok)?;
        let threshold = threshold.unwrap_or_else(|| majority(participants.len()));
        let key = KeyId(Uuid::now_v7());
        let protocol = Protocol::default_mpc(network.signs());
        let plan = CeremonyPlan { key, protocol, threshold, participants, waivers: [].into() };
        let proposal = ProposalId(self.bus().new_id());
        let expires_at = self.expiry(None);
        let initiator = caller.user;
        let command = Command::RequestWallet { proposal, plan, wallet, initiator, expires_at };
        self.create(caller, idempotency, command, WalletId::planned(key)).await
    }

    /// Derives a new address for each request, with two exceptions. On Lightning, a client's
    /// account keeps its address and gets a new invoice. On account-based networks such as
    /// Ethereum, a wallet without an MPC key has a single address, which belongs to one client's
    /// account.
    async fn derive_address(
        self,
        call: Call<DeriveAddress>,
    ) -> Result<Rendered<objects::Address>, ApiError> {
        let wallet: WalletId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let owner = match (request.client_id, request.account_id) {
            (Some(client), None) => {
                self.require_known_client(&caller, client)?;
                AddressOwner::Client(client)
            }
            (None, Some(account)) => {
                self.require_account(&caller, account)?;
                AddressOwner::Account(account)
            }
            (Some(_), Some(_)) | (None, None) => {
                let problem = "send either this field or `account_id`, to name the address's owner";
                return Err(ApiError::invalid_field("client_id", problem));
            }
        };
        let network = self.bus().read(|state| state.network_of(wallet));
        let has_node = network.is_some_and(Network::has_own_node);
        let amount = request.amount.filter(|amount| !amount.is_zero());
        if has_node != amount.is_some() {
            let problem = "send a positive number of satoshis for an invoice, and omit it for an \
                           on-chain address";
            return Err(ApiError::invalid_field("amount", problem));
        }
        self.require_node_of(wallet)?;
        // Check this up front, because the request can take several commands and holds a lock
        // meanwhile.
        self.require_current_projections().await?;
        let address = self.give_address(&caller, idempotency, wallet, owner, has_node).await?;
        let mut row = self.written_address(&caller, wallet, &address).await?;
        if let Some((network, amount)) = network.zip(amount) {
            self.add_invoice(wallet, network, amount, &address, &mut row).await?;
        }
        Ok(self.rendered(row))
    }

    /// Reads the address that the caller's request has just derived.
    pub(in crate::application) async fn written_address(
        &self,
        caller: &Caller,
        wallet: WalletId,
        address: &Address,
    ) -> Result<Row, ApiError> {
        // The table's key has the path. With the address, SQLite could scan all of the wallet's.
        let path = self.bus().read(|state| {
            Some(state.wallets.get(&wallet)?.active().ok()?.addresses.get(address)?.path)
        });
        let path =
            path.ok_or_else(|| ApiError::NotFound { what: "address", id: address.to_string() })?;
        let filter = AddressRow::wallet
            .equals(wallet)
            .and(AddressRow::branch, path.branch)
            .and(AddressRow::number, path.index);
        self.written_row(caller, &ADDRESS, &filter, address.as_str()).await
    }

    /// Records the wallet's next address as belonging to `owner`, and returns it. On Lightning
    /// (`has_node`), an account that already has an address keeps it.
    async fn give_address(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        wallet: WalletId,
        owner: AddressOwner,
        has_node: bool,
    ) -> Result<Address, ApiError> {
        let _turn = self.0.deriving.lock().await;
        let account = match owner {
            AddressOwner::Account(account) => account,
            AddressOwner::Client(client) => {
                self.prepare_for_client(caller, idempotency.clone(), wallet, client).await?
            }
        };
        // One address is enough at our own node, because it can have many invoices.
        let existing_path = if has_node { self.path_of(wallet, account).await? } else { None };
        let (address, path) = self.next_address(wallet, existing_path)?;
        // A caller that is limited to some clients must not assign the omnibus address: its owner
        // may call contracts, and is credited with every payment to it. A dedicated wallet has only
        // one possible owner.
        if path == AddressPath::OMNIBUS
            && caller.clients.is_some()
            && !self.bus().read(|state| is_dedicated(state, wallet))
            && !self.is_assigned(wallet, path)
        {
            let reason = reasons::credential_limited_to_clients();
            return Err(Refusal::new(ErrorCode::RoleMissing, reason).into());
        }
        let account = Some(account);
        let derived = AddressDerived { address: address.clone(), path, account };
        self.create(caller, idempotency, Command::DeriveAddress { wallet, derived }, address).await
    }

    fn is_assigned(&self, wallet: WalletId, path: AddressPath) -> bool {
        self.bus().read(|state| {
            let active_wallet = state.wallets.get(&wallet).and_then(|wallet| wallet.active().ok());
            active_wallet.is_some_and(|active_wallet| active_wallet.address_at(path).is_some())
        })
    }

    /// Returns the client's account for deposits to the wallet, and opens it on first use. If the
    /// wallet is shared and its next address is its omnibus address, a house account gets that
    /// first. A request that is repeated after a crash skips the steps that are done.
    async fn prepare_for_client(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        wallet: WalletId,
        client: ClientId,
    ) -> Result<AccountId, ApiError> {
        // Refuses an unusable wallet before anything is opened.
        let (address, path) = self.next_address(wallet, None)?;
        let (network, is_single, may_own_omnibus) = self.bus().read(|state| {
            let missing = || ApiError::NotFound { what: "wallet", id: wallet.to_string() };
            let active_wallet = state.wallets.get(&wallet).ok_or_else(missing)?.active()?;
            let pool = state.pool_of(client);
            if pool != active_wallet.pool {
                let reason = reasons::client_in_other_pool(client, pool.kind(), wallet);
                return Err(Refusal::new(ErrorCode::PoolMismatch, reason).into());
            }
            let is_single = has_one_address(state, active_wallet)?;
            let may_own_omnibus = state.account_kind(client) == Some(AccountKind::House)
                || is_dedicated(state, wallet);
            Ok::<_, ApiError>((active_wallet.network, is_single, may_own_omnibus))
        })?;
        if path == AddressPath::OMNIBUS && !may_own_omnibus {
            if is_single {
                let reason = reasons::wallet_has_only_omnibus_address(wallet);
                return Err(Refusal::new(ErrorCode::WalletSingleAddress, reason).into());
            }
            let part = idempotency.clone().part("omnibus");
            let account = Some(self.omnibus_owner(caller, part.clone(), wallet, network).await?);
            let derived = AddressDerived { address, path, account };
            self.execute(caller, part, Command::DeriveAddress { wallet, derived }, Value::Null)
                .await?;
        }
        if client == ClientId::default_house() {
            return self.default_house_account(caller, idempotency, network).await;
        }
        self.native_account(caller, idempotency, client, network).await
    }

    /// Returns the house account that gets an omnibus address by default: the network's gas
    /// station, or else the account of a house client that is created on first use.
    async fn omnibus_owner(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        wallet: WalletId,
        network: Network,
    ) -> Result<AccountId, ApiError> {
        let gas_station = self.bus().read(|state| {
            let id = gas_station_account(state, wallet).ok()?;
            let kind = state.accounts.get(&id)?.active().ok()?.kind;
            // A Lightning node's omnibus address can belong to no other account.
            (kind == AccountKind::House || network.has_own_node()).then_some(id)
        });
        if let Some(account) = gas_station {
            return Ok(account);
        }
        self.default_house_account(caller, idempotency, network).await
    }

    /// Returns the network's default gas station account, and opens it on first use.
    async fn default_house_account(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        network: Network,
    ) -> Result<AccountId, ApiError> {
        let client = Label::default_house_client();
        self.create_house_client(caller, idempotency.clone(), client, PoolKind::Omnibus).await?;
        self.native_account(caller, idempotency, ClientId::default_house(), network).await
    }

    /// Creates a pool's default house client, labeled with its external ID, unless it exists.
    async fn create_house_client(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        external_id: Label,
        pool: PoolKind,
    ) -> Result<(), ApiError> {
        let (kind, label) = (AccountKind::House, Some(external_id.clone()));
        let create = Command::CreateClient { external_id, kind, pool, label, user: caller.user };
        self.execute(caller, idempotency.part("client"), create, Value::Null).await?;
        Ok(())
    }

    /// Has the wallet's own node make an invoice for the address. The log has the address already.
    async fn add_invoice(
        &self,
        wallet: WalletId,
        network: Network,
        amount: Amount,
        to: &Address,
        row: &mut Row,
    ) -> Result<(), ApiError> {
        let room = self.bus().read(|state| node_headroom(state, wallet))?;
        if amount > room {
            let asset = network.native_asset();
            let reason = reasons::invoice_exceeds_node_headroom(
                wallet,
                asset.amount(amount),
                asset.amount(room),
            );
            return Err(Refusal::new(ErrorCode::OwnNode, reason).into());
        }

        let node = self.custody()?.nodes.node(network);
        let node = node
            .ok_or_else(|| ApiError::Unavailable(format!("no node of {network} is configured")))?;
        let invoice = node.request_payment(to, amount).await;
        let invoice = invoice.map_err(|error| ApiError::Unavailable(error.to_string()))?;
        if let Some(invoice) = invoice {
            row.put(AddressRow::invoice, Some(invoice.text));
            row.put(AddressRow::invoice_expires_at, Some(invoice.expires_at));
        }
        Ok(())
    }

    /// Returns the path of the account's address in a wallet, or `None` if it has none there.
    async fn path_of(
        &self,
        wallet: WalletId,
        account: AccountId,
    ) -> Result<Option<AddressPath>, ApiError> {
        let filter = AddressRow::account.equals(account).and(AddressRow::wallet, wallet);
        let page = self.read(move |view| view.page(&ADDRESSES, &filter, Page::newest(1)));
        let (rows, _) = page.await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let address: Address = self.stop_if_corrupt(row.cell(AddressRow::address))?;
        Ok(self.bus().read(|state| {
            let active_wallet = state.wallets.get(&wallet)?.active().ok()?;
            Some(active_wallet.addresses.get(&address)?.path)
        }))
    }

    /// Returns the wallet's address at `existing_path`, or its next one.
    fn next_address(
        &self,
        wallet: WalletId,
        existing_path: Option<AddressPath>,
    ) -> Result<(Address, AddressPath), ApiError> {
        let missing = || ApiError::NotFound { what: "wallet", id: wallet.to_string() };
        let (network, path, id, key) = self.bus().read(|state| {
            if state.planned_wallets.keys().any(|key| WalletId::planned(*key) == wallet) {
                let reason = reasons::wallet_not_yet_active(wallet);
                return Err(Refusal::new(ErrorCode::WalletState, reason).into());
            }
            let active_wallet = state.wallets.get(&wallet).ok_or_else(missing)?.active()?;
            // Checked before the key, because this refusal names the successor, which must be used
            // instead.
            active_wallet.check_not_rotated()?;
            let active = state.keys.get(&active_wallet.key).ok_or_else(missing)?.active()?.clone();
            let path =
                existing_path.map_or_else(|| next_path(state, wallet, Branch::Deposit), Ok)?;
            Ok::<_, ApiError>((active_wallet.network, path, active_wallet.key, active))
        })?;
        let address = key_address(&key, network, path).map_err(|error| {
            ApiError::Corrupt(format!("the public key of {id} in the log is unusable: {error}"))
        })?;
        Ok((address, path))
    }
}

impl Application {
    /// Opens a channel if `with` is a peer's public key, and closes one if it is the channel's
    /// funding output.
    ///
    /// Our funds in a channel still belong to the wallet's node. This is therefore an internal
    /// transfer from the wallet to itself, which needs no approval. The policy limits the peers and
    /// the cost.
    async fn move_channel(self, call: Call<MoveChannel>) -> Result<views::ChannelMoved, ApiError> {
        let wallet: WalletId = call.id()?;
        let Call { caller, request: channel, idempotency, .. } = call;
        let now = self.bus().now();
        let account = self.bus().read(|state| {
            InternalTransferLimits::for_wallet(state, wallet, now).map(|limits| limits.account)
        })?;
        let missing = || ApiError::NotFound { what: "wallet", id: wallet.to_string() };
        let network = self.bus().read(|state| state.network_of(wallet)).ok_or_else(missing)?;
        let transfer = TransferId(self.bus().new_id());
        let intent = Intent {
            transfer,
            account: Some(account),
            wallet,
            network,
            asset: network.native_asset(),
            amount: channel.amount,
            subtract_fee: false,
            destination: channel.with,
            request: None,
            call: None,
            to_contract: false,
            priority: Priority::Medium,
            external_id: None,
            fee_account: Some(account),
            max_fee: channel.max_fee,
            service_fee: None,
        };
        let internal = InternalTransfer {
            from: AddressPath::OMNIBUS,
            to: wallet,
            rotation: None,
            utxos: vec![],
            allows: None,
            submits: None,
        };
        let command = Command::RequestInternalTransfer(InternalRequested { intent, internal });
        let response = views::ChannelMoved { transaction: transfer, position: None };
        self.respond(&caller, idempotency, command, response).await
    }

    /// Queries the wallet's own Lightning node for its current liquidity.
    pub async fn liquidity(&self, wallet: WalletId) -> Result<Liquidity, ApiError> {
        let missing = || ApiError::NotFound { what: "own node of wallet", id: wallet.to_string() };
        let network = self.bus().read(|state| state.network_of(wallet)).ok_or_else(missing)?;
        let node = self.custody()?.nodes.node(network).ok_or_else(missing)?;
        let liquidity = node.liquidity().await;
        let liquidity = liquidity.map_err(|error| ApiError::Unavailable(error.to_string()))?;
        liquidity.ok_or_else(missing)
    }

    /// Returns the time of the last reconciliation with the network's own node, and its liquidity
    /// then.
    pub fn last_liquidity(&self, network: Network) -> Option<(Timestamp, Liquidity)> {
        let compared = self.custody().ok()?.last_comparison.get(network)?;
        Some((compared.at, compared.liquidity?))
    }
}

impl Application {
    /// Sets a label without a quorum. This is refused if a wallet or a signer already has one,
    /// because approvers rely on it.
    async fn change_label(self, call: Call<ChangeLabel>) -> Result<views::LabelChanged, ApiError> {
        let ChangeLabel { labeled, label } = call.request;
        // The log accepts a label for any client ID, which would list a mistyped one as a client.
        if let LabelTarget::Client(client) = labeled {
            self.require_known_client(&call.caller, client)?;
        }
        let response = views::LabelChanged { labeled, label: label.clone(), position: None };
        let command = Command::ChangeLabel { labeled, label, user: call.caller.user };
        self.respond(&call.caller, call.idempotency, command, response).await
    }

    /// Labels what the same request has created. `labeled` must be from the stored outcome, because
    /// a repeated request creates nothing, and so has no new ID.
    pub(in crate::application) async fn label_new(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        labeled: LabelTarget,
        label: Option<Label>,
    ) -> Result<(), ApiError> {
        let Some(label) = label else { return Ok(()) };
        let command = Command::ChangeLabel { labeled, label, user: caller.user };
        let idempotency = idempotency.part(&format!("label-{labeled}"));
        self.execute(caller, idempotency, command, Value::Null).await?;
        Ok(())
    }
}
