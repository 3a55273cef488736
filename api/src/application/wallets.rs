//! Accounts of clients, wallets, their labels, and the addresses at which clients deposit. A wallet on Lightning belongs
//! to a node of the institution: here it also makes invoices, and opens and closes channels.

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_chains::{hd::describe_path, key_address};
use strongroom_domain::{
    AccountId, Address, AddressError, AddressPath, Amount, Asset, Branch, ClientId, Command,
    ErrorCode, GAP_LIMIT, Intent, InternalTransferLimits, KeyId, Network, Priority, ProposalId,
    Refusal, SignerId, Timestamp, TransferId, WalletId,
    account::{AccountKind, NameRequested},
    check_label, default_participants,
    governance::Role,
    has_one_address,
    key::{CeremonyPlan, Protocol},
    labels::LabelTarget,
    majority, next_path, node_headroom,
    policy::Label,
    transfer::{InternalRequested, InternalTransfer},
    wallet::{AddressDerived, PlannedWallet, Tier},
};
use strongroom_projections::{ADDRESSES, Filter, Page};
use strongroom_rpc::Liquidity;
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    ApiError, Application, Call, Caller, IdempotentRequest, Operation,
    freezes::StatedReason,
    operation::{get, post},
    views,
};
use crate::reasons;

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        post("open_account", "/api/v1/accounts", Application::open_account)
            .says(
                "Opens a client account or a house account.",
                "A client account is what the institution owes a client in one asset. A house \
                 account holds the institution's own funds, which are not liabilities.",
            )
            .roles(&[Role::Initiator])
            .for_one_client()
            .pages(&["/clients/new"])
            .status(201),
        post("request_name", "/api/v1/accounts/{id}/name-requests", Application::request_name)
            .says(
                "Asks the institution who the client of an account is.",
                "A regulator or auditor can do this. The request is recorded in the log. The log \
                 has no names, so the institution responds outside of this API.",
            )
            .roles(&[Role::Auditor, Role::Regulator])
            .status(201),
        post("create_wallet", "/api/v1/wallets", Application::create_wallet)
            .says(
                "Creates a wallet.",
                "A wallet is one key on one blockchain, with all of its addresses. Without `key`, \
                 this opens one approval request for a new MPC key and the wallet, which becomes \
                 `active` by itself once signers have generated the key.",
            )
            .roles(&[Role::Initiator])
            .step_up()
            .status(201),
        post("derive_address", "/api/v1/wallets/{id}/addresses", Application::derive_address)
            .says(
                "Creates an address at which a client can deposit.",
                "Send `client_id` or `account_id`. With `client_id`, the client's account in the \
                 network's native asset is opened on first use, and only a house client can get \
                 the wallet's omnibus address.",
            )
            .roles(&[Role::Initiator])
            .for_one_client()
            .status(201),
        post("move_channel", "/api/v1/wallets/{id}/channels", Application::move_channel)
            .says(
                "Opens or closes a payment channel of the wallet's own node.",
                "The policy names the nodes to which it may open channels, and limits what they \
                 cost.",
            )
            .roles(&[Role::Initiator, Role::Officer, Role::KeyCustodian])
            .step_up()
            .status(202),
        get("read_node", "/api/v1/wallets/{id}/node", |application, call| async move {
            application.liquidity(call.id()?).await.map(views::NodeLiquidity::from)
        })
        .says("Returns what the wallet's own node can pay and receive.", ""),
        post("change_label", "/api/v1/labels", Application::change_label)
            .says(
                "Gives a wallet, a signer, a client or an account a label.",
                "If a wallet or a signer has one already, a quorum must approve another: use \
                 `POST /api/v1/proposals`. The policy contains the labels of destinations.",
            )
            .roles(&[Role::Initiator]),
    ]
}

/// The account to open.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct OpenAccount {
    /// The client whose account it is, who must exist. Leave it out for a new client.
    #[schema(value_type = Option<Uuid>)]
    client: Option<ClientId>,
    /// What the account holds: a network and a currency on it.
    #[schema(value_type = String, example = "litecoin-regtest/ltc")]
    asset: Asset,
    /// `client` (the default), or `house` for the institution's own funds. It can never be changed, and must be the
    /// same for all accounts of a client.
    #[schema(value_type = Option<String>, example = "client")]
    kind: Option<AccountKind>,
    /// What users call the account, in 1 to 200 characters.
    #[schema(value_type = Option<String>)]
    label: Option<Label>,
    /// What users call the client: a company's name or a number, never a person's name. It replaces the label that
    /// the client has.
    #[schema(value_type = Option<String>)]
    client_label: Option<Label>,
}

impl Application {
    async fn open_account(self, call: Call<OpenAccount>) -> Result<views::AccountOpened, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        // A caller that is limited to some clients can't add another one.
        Self::require_client(&caller, request.client, || {
            Refusal::new(ErrorCode::RoleMissing, reasons::credential_limited_to_clients()).into()
        })?;
        if let Some(client) = request.client {
            self.require_known_client(&caller, client)?;
        }
        let client = request.client.unwrap_or_else(|| ClientId(Uuid::now_v7()));
        let asset = request.asset;
        // Only further accounts in a native asset have random IDs. Auto-approvers know the derived one.
        let derived = AccountId::derive(client, asset);
        let is_further = asset.is_native() && self.client_of(derived).is_some();
        let account = if is_further { AccountId(Uuid::now_v7()) } else { derived };
        let kind = request.kind.unwrap_or(AccountKind::Client);
        let command = Command::OpenAccount { account, client, asset, kind, user: caller.user };
        let response =
            json!({ "account": account, "client": client, "asset": asset, "kind": kind });
        let opened: views::AccountOpened =
            self.respond(&caller, idempotency.clone(), command, response).await?;
        // If the server stops before it has given the labels, the same request gives them when it is repeated.
        self.label_new(&caller, idempotency.clone(), "account", &opened.account, request.label)
            .await?;
        self.label_new(&caller, idempotency, "client", &opened.client, request.client_label)
            .await?;
        Ok(opened)
    }

    /// The institution responds by the channel that it has agreed on with its supervisor.
    async fn request_name(
        self,
        call: Call<StatedReason>,
    ) -> Result<views::NameRequested, ApiError> {
        let account: AccountId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let requested = NameRequested { user: caller.user, reason: request.reason };
        let command = Command::RequestName { account, requested };
        self.respond(&caller, idempotency, command, json!({ "account": account })).await
    }
}

/// The wallet to create.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CreateWallet {
    /// The blockchain on which the wallet is.
    #[schema(value_type = String, example = "litecoin-regtest")]
    network: Network,
    /// An existing key that has no wallet. The wallet is then active at once. Default: a new MPC key.
    #[schema(value_type = Option<Uuid>)]
    key: Option<KeyId>,
    /// The signers that hold a new key. Default: the connected signers, except any that must be left out so that the
    /// key tolerates an unavailable witness.
    #[schema(value_type = Option<Vec<Uuid>>)]
    participants: Option<Vec<SignerId>>,
    /// How many participants of a new key must sign together. Default: a majority.
    threshold: Option<u16>,
    /// How the key is kept: `hot` (the default), `warm` or `cold`. Refused if the log shows that the key's participants
    /// are warmer.
    #[schema(value_type = Option<String>)]
    tier: Option<Tier>,
    /// What users call the wallet, in 1 to 200 characters. Later only a quorum can change it.
    #[schema(value_type = Option<String>)]
    label: Option<Label>,
}

/// Who gets the address.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct DeriveAddress {
    /// The client to whom deposits at the address will belong.
    #[schema(value_type = Option<Uuid>)]
    client_id: Option<ClientId>,
    /// Instead of `client_id`: the account to which deposits will belong. It gets the wallet's next address, even if
    /// that is the omnibus address.
    #[schema(value_type = Option<Uuid>)]
    account_id: Option<AccountId>,
    /// On Lightning: how many satoshis the client wants to pay in. The response has an invoice for them.
    #[schema(value_type = Option<String>)]
    amount: Option<Amount>,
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
    ) -> Result<views::WalletCreated, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        let CreateWallet { network, key, participants, threshold, tier, label } = request;
        let tier = tier.unwrap_or(Tier::Hot);
        let Some(key) = key else {
            let planned = PlannedWallet { network, tier, label };
            return self
                .request_wallet(&caller, idempotency, planned, participants, threshold)
                .await;
        };
        if participants.is_some() || threshold.is_some() {
            let field = if participants.is_some() { "participants" } else { "threshold" };
            let problem = "this field describes a new key, so omit either it or `key`";
            return Err(ApiError::invalid_field(field, problem));
        }
        let wallet = WalletId(Uuid::now_v7());
        // Refuses a label that another wallet has, before the wallet is created. A repeated request isn't checked,
        // because the wallet that it created the first time has the label already.
        if let Some(label) = &label
            && self.bus().stored_outcome(&idempotency.clone().into_key(&caller)).await?.is_none()
        {
            self.bus().read(|state| check_label(state, LabelTarget::Wallet(wallet), label))?;
        }
        let command = Command::CreateWallet { wallet, network, key, tier, user: caller.user };
        let response = json!({ "wallet": wallet, "network": network, "key": key });
        let created: views::WalletCreated =
            self.respond(&caller, idempotency.clone(), command, response).await?;
        self.label_new(&caller, idempotency, "wallet", &created.wallet, label).await?;
        Ok(created)
    }

    /// Opens one proposal for a new MPC key and its wallet.
    async fn request_wallet(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        wallet: PlannedWallet,
        participants: Option<Vec<SignerId>>,
        threshold: Option<u16>,
    ) -> Result<views::WalletCreated, ApiError> {
        let network = wallet.network;
        if network.has_own_node() {
            let problem = format!("required on {network}. Create it with `POST /api/v1/keys`");
            return Err(ApiError::invalid_field("key", problem));
        }
        let participants =
            participants.map_or_else(|| self.bus().read(default_participants), Ok)?;
        let threshold = threshold.unwrap_or_else(|| majority(participants.len()));
        let key = KeyId(Uuid::now_v7());
        let protocol = Protocol::default_mpc(network.signs());
        let plan = CeremonyPlan { key, protocol, threshold, participants };
        let proposal = ProposalId(self.bus().new_id());
        let expires_at = self.expiry(None);
        let initiator = caller.user;
        let command = Command::RequestWallet { proposal, plan, wallet, initiator, expires_at };
        let response = json!({
            "wallet": WalletId::planned(key), "network": network, "key": key, "proposal": proposal,
        });
        self.respond(caller, idempotency, command, response).await
    }

    /// Each request gets a new address, with two exceptions. On Lightning, a client's account keeps its address, and
    /// gets a new invoice. And where a network keeps a balance for each address, as Ethereum does, a wallet whose key
    /// isn't in shares has a single address, which belongs to one client's account.
    async fn derive_address(
        self,
        call: Call<DeriveAddress>,
    ) -> Result<views::AddressGiven, ApiError> {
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
                let problem = "send either this field or `account_id`, to say who gets the address";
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
        let given = self.give_address(&caller, idempotency, wallet, owner, has_node).await?;
        match network.zip(amount) {
            Some((network, amount)) => self.invoice(wallet, network, amount, given).await,
            None => Ok(given),
        }
    }

    async fn give_address(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        wallet: WalletId,
        owner: AddressOwner,
        has_node: bool,
    ) -> Result<views::AddressGiven, ApiError> {
        let _turn = self.0.deriving.lock().await;
        let account = match owner {
            AddressOwner::Account(account) => account,
            AddressOwner::Client(client) => {
                self.prepare_for_client(caller, idempotency.clone(), wallet, client).await?
            }
        };
        // One address is enough at our own node, because it can have many invoices.
        let existing_path = if has_node { self.path_of(wallet, account).await? } else { None };
        let (address, path, full_path) = self.next_address(wallet, existing_path)?;
        // Its owner may call contracts, and is credited with every payment to it.
        if path == AddressPath::OMNIBUS
            && caller.clients.is_some()
            && !self.is_assigned(wallet, path)
        {
            let reason = reasons::credential_limited_to_clients();
            return Err(Refusal::new(ErrorCode::RoleMissing, reason).into());
        }
        let account = Some(account);
        let beyond_gap = self.is_beyond_gap(wallet).await?;
        let response = json!({
            "wallet": wallet, "address": address, "path": path.to_string(), "account": account,
            "full_path": full_path, "beyond_gap": beyond_gap,
        });
        let derived = AddressDerived { address, path, account };
        let command = Command::DeriveAddress { wallet, derived };
        self.respond(caller, idempotency, command, response).await
    }

    fn is_assigned(&self, wallet: WalletId, path: AddressPath) -> bool {
        self.bus().read(|state| {
            let active_wallet = state.wallets.get(&wallet).and_then(|wallet| wallet.active().ok());
            active_wallet.is_some_and(|active_wallet| active_wallet.address_at(path).is_some())
        })
    }

    /// Returns the client's account for deposits to the wallet, and opens it on first use. If the wallet's next address
    /// is its omnibus address, a house account gets that first. A request that is repeated after a crash skips the
    /// steps that are done.
    async fn prepare_for_client(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        wallet: WalletId,
        client: ClientId,
    ) -> Result<AccountId, ApiError> {
        // Refuses an unusable wallet before anything is opened.
        let (address, path, _) = self.next_address(wallet, None)?;
        let (network, is_single, kind) = self.bus().read(|state| {
            let missing = || ApiError::NotFound { what: "wallet", id: wallet.to_string() };
            let active_wallet = state.wallets.get(&wallet).ok_or_else(missing)?.active()?;
            let is_single = has_one_address(state, active_wallet)?;
            Ok::<_, ApiError>((active_wallet.network, is_single, state.account_kind(client)))
        })?;
        if path == AddressPath::OMNIBUS && kind != Some(AccountKind::House) {
            if is_single {
                let reason = reasons::wallet_has_only_omnibus_address(wallet);
                return Err(Refusal::new(ErrorCode::WalletSingleAddress, reason).into());
            }
            let part = idempotency.clone().part("omnibus");
            let account = Some(self.omnibus_owner(caller, part.clone(), network).await?);
            let derived = AddressDerived { address, path, account };
            self.execute(caller, part, Command::DeriveAddress { wallet, derived }, Value::Null)
                .await?;
        }
        self.native_account(caller, idempotency, client, network).await
    }

    /// Returns the house account that gets an omnibus address by default: the network's gas station, or else the
    /// account of a house client that is created on first use.
    async fn omnibus_owner(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        network: Network,
    ) -> Result<AccountId, ApiError> {
        let gas_station = self.bus().read(|state| {
            let id = state.governance.in_force().ok()?.policy.gas_station.get(&network)?.account;
            let kind = state.accounts.get(&id)?.active().ok()?.kind;
            // A Lightning node's omnibus address can belong to no other account.
            (kind == AccountKind::House || network.has_own_node()).then_some(id)
        });
        if let Some(account) = gas_station {
            return Ok(account);
        }
        let external_id = Label::default_house_client();
        let house = ClientId::derive(&external_id);
        let label = Some(external_id.clone());
        let create = Command::CreateClient {
            external_id,
            kind: AccountKind::House,
            label,
            user: caller.user,
        };
        self.execute(caller, idempotency.clone().part("client"), create, Value::Null).await?;
        self.native_account(caller, idempotency, house, network).await
    }

    /// Has the wallet's own node make an invoice for the address. The log has the address already.
    async fn invoice(
        &self,
        wallet: WalletId,
        network: Network,
        amount: Amount,
        given: views::AddressGiven,
    ) -> Result<views::AddressGiven, ApiError> {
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

        let node = self.0.parts.nodes.node(network);
        let node = node
            .ok_or_else(|| ApiError::Unavailable(format!("no node of {network} is configured")))?;
        let to = self.stop_if_corrupt(given.address.parse().map_err(|error: AddressError| {
            ApiError::Corrupt(format!("the log has no address there: {error}"))
        }))?;
        let invoice = node.request_payment(&to, amount).await;
        let invoice = invoice.map_err(|error| ApiError::Unavailable(error.to_string()))?;
        let expires_at = invoice.as_ref().map(|invoice| invoice.expires_at.to_string());
        let invoice = invoice.map(|invoice| invoice.text);
        Ok(views::AddressGiven { invoice, invoice_expires_at: expires_at, ..given })
    }

    /// The path of the account's address at a wallet. `None`: it has no address there.
    async fn path_of(
        &self,
        wallet: WalletId,
        account: AccountId,
    ) -> Result<Option<AddressPath>, ApiError> {
        let mut filter = Filter::equals("account", account);
        filter.cells.push(("wallet", wallet.to_string().into()));
        let page = self.read(move |view| view.page(&ADDRESSES, &filter, Page::newest(1)));
        let (rows, _) = page.await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let address: Address = self.stop_if_corrupt(row.read("address"))?;
        Ok(self.bus().read(|state| {
            let active_wallet = state.wallets.get(&wallet)?.active().ok()?;
            Some(active_wallet.addresses.get(&address)?.path)
        }))
    }

    /// Whether the wallet's last 20 deposit addresses are unused, so that other wallet software wouldn't
    /// find the next one (BIP 44).
    async fn is_beyond_gap(&self, wallet: WalletId) -> Result<bool, ApiError> {
        let mut filter = Filter::equals("wallet", wallet);
        filter.cells.push(("branch", "deposit".into()));
        let last = self.read(move |view| view.page(&ADDRESSES, &filter, Page::newest(GAP_LIMIT)));
        let (last, _) = last.await?;
        let is_long = u32::try_from(last.len()).is_ok_and(|count| count >= GAP_LIMIT);
        Ok(is_long && last.iter().all(|address| address.get("used") == false))
    }

    /// Returns the wallet's address at `existing_path`, or its next one.
    fn next_address(
        &self,
        wallet: WalletId,
        existing_path: Option<AddressPath>,
    ) -> Result<(Address, AddressPath, String), ApiError> {
        let missing = || ApiError::NotFound { what: "wallet", id: wallet.to_string() };
        let (network, path, id, key) = self.bus().read(|state| {
            if state.planned_wallets.keys().any(|key| WalletId::planned(*key) == wallet) {
                let reason = reasons::wallet_not_yet_active(wallet);
                return Err(Refusal::new(ErrorCode::WalletState, reason).into());
            }
            let active_wallet = state.wallets.get(&wallet).ok_or_else(missing)?.active()?;
            // Checked before the key, because this refusal names the successor, which must be used instead.
            active_wallet.check_not_rotated()?;
            let active = state.keys.get(&active_wallet.key).ok_or_else(missing)?.active()?.clone();
            let path =
                existing_path.map_or_else(|| next_path(state, wallet, Branch::Deposit), Ok)?;
            Ok::<_, ApiError>((active_wallet.network, path, active_wallet.key, active))
        })?;
        let address = key_address(&key, network, path).map_err(|error| {
            ApiError::Corrupt(format!("the public key of {id} in the log is unusable: {error}"))
        })?;
        Ok((address, path, describe_path(id, key.plan.protocol, network, path)))
    }
}

/// A channel to open or to close.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct MoveChannel {
    /// To open one: the public key of the other node, which the policy must name. To close one: the output that funds
    /// it, as `<transaction id>:<output>`.
    #[schema(value_type = String)]
    with: Address,
    /// To open one: how many satoshis our node puts into it.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    amount: Amount,
    /// The most that Bitcoin may take, in satoshis.
    #[schema(value_type = String)]
    max_fee: Amount,
}

impl Application {
    /// Opens a channel if `with` is another node's public key, and closes one if it is the output that funds the
    /// channel.
    ///
    /// Our money in a channel still belongs to the wallet's node. So this is an internal transfer from the wallet to
    /// itself, which needs no approval. The policy limits the peers, and what it costs.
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
            account,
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
            fee_account: account,
            max_fee: channel.max_fee,
        };
        let internal = InternalTransfer {
            from: AddressPath::OMNIBUS,
            to: wallet,
            rotation: None,
            utxos: vec![],
            allows: None,
        };
        let command = Command::RequestInternalTransfer(InternalRequested { intent, internal });
        self.respond(&caller, idempotency, command, json!({ "transaction": transfer })).await
    }

    /// Asks the wallet's own node.
    pub async fn liquidity(&self, wallet: WalletId) -> Result<Liquidity, ApiError> {
        let missing = || ApiError::NotFound { what: "own node of wallet", id: wallet.to_string() };
        let network = self.bus().read(|state| state.network_of(wallet)).ok_or_else(missing)?;
        let node = self.0.parts.nodes.node(network).ok_or_else(missing)?;
        let liquidity = node.liquidity().await;
        let liquidity = liquidity.map_err(|error| ApiError::Unavailable(error.to_string()))?;
        liquidity.ok_or_else(missing)
    }

    /// What the network's own node had when the log was last compared with it.
    pub fn last_liquidity(&self, network: Network) -> Option<(Timestamp, Liquidity)> {
        let compared = self.0.parts.last_comparison.get(network)?;
        Some((compared.at, compared.liquidity?))
    }
}

/// The label to give.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ChangeLabel {
    /// What gets the label: `wallet-`, `signer-`, `client-` or `account-`, followed by the id.
    #[schema(value_type = String)]
    labeled: LabelTarget,
    /// The label, in 1 to 200 characters. Omit personal data: it can't be deleted from the log.
    #[schema(value_type = String)]
    label: Label,
}

impl Application {
    /// Gives a label without asking a quorum. Refused if a wallet or a signer has one already, because approvers rely
    /// on it.
    async fn change_label(self, call: Call<ChangeLabel>) -> Result<views::LabelChanged, ApiError> {
        let ChangeLabel { labeled, label } = call.request;
        let response = json!({ "labeled": labeled, "label": label });
        let command = Command::ChangeLabel { labeled, label, user: call.caller.user };
        self.respond(&call.caller, call.idempotency, command, response).await
    }

    /// Labels what the same request has created. `kind` and `id` must be from the stored response, because a repeated
    /// request creates nothing, and so has no new id.
    pub(super) async fn label_new(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        kind: &str,
        id: &str,
        label: Option<Label>,
    ) -> Result<(), ApiError> {
        let Some(label) = label else { return Ok(()) };
        let labeled = format!("{kind}-{id}")
            .parse::<LabelTarget>()
            .map_err(|error| ApiError::Corrupt(format!("a stored response: {error}")));
        let labeled = self.stop_if_corrupt(labeled)?;
        let command = Command::ChangeLabel { labeled, label, user: caller.user };
        let idempotency = idempotency.part(&format!("{kind}-label"));
        self.execute(caller, idempotency, command, Value::Null).await?;
        Ok(())
    }
}
