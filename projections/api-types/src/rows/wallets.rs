//! The tables of the projections of wallets, their holdings and their addresses. A *sibling* wallet
//! has the key and addresses of another wallet, but is on a different EVM network.
//!
//! The doc comments on columns are their API documentation. Columns in a `live` block aren't
//! stored: the server computes them on each read.

use crate::{
    ACCOUNTS, Lookup, Projection, RenderedReason, Sides, TypedRow as _,
    typed::{child_rows, one_of, row},
};
use strongroom_domain::{
    AccountId, Address, Asset, AssetAmounts, Branch, ClientId, GAP_LIMIT, KeyId, Network, Pool,
    ProposalId, Timestamp, WalletId, key::Protocol, policy::Label, wallet::Tier,
};
use uuid::Uuid;

/// Wallets with their key, tier and state, including those that are still pending.
pub static WALLETS: Projection = Projection {
    name: "wallets",
    row: "wallet",
    description: "Wallets. A wallet is one key on one blockchain, with all of its addresses.",
    key: &[WalletRow::wallet.name],
    owner: None,
    columns: WalletRow::COLUMNS,
};

row! {
    /// A row of [`WALLETS`].
    pub struct WalletRow in WALLETS {
        /// The wallet's ID.
        wallet: WalletId [found_by(Lookup::ShortId)],
        /// What users call the wallet.
        label: Option<Label> [example("Main treasury"), found_by(Lookup::Part), sortable],
        /// When the wallet was requested.
        created_at: Timestamp [found_by(Lookup::Days)],
        /// `pending_approval`: a quorum must approve the wallet and its key. `generating`: signers
        /// are generating the key. `active`: the wallet can be used. `retired`: a key rotation
        /// moves its funds to its successor. `archived`: it is empty, and hidden from lists until
        /// it is restored or receives funds. `failed`: it never became active.
        state: WalletState [filterable],
        /// The approval request for the wallet and its key, unless the key existed before.
        proposal: Option<ProposalId>,
        /// Why the wallet failed.
        failure: Option<RenderedReason>,
        /// The blockchain on which the wallet is.
        network: Network [filterable],
        /// The key that signs the wallet's transactions.
        key: KeyId [filterable],
        /// How the key is kept. `hot`: connected signers sign at once. `warm`: the signers of hot
        /// wallets can't sign alone. `cold`: nor can any connected hosts.
        tier: Tier,
        /// Whose funds the wallet holds: `omnibus` (the default), `house`, or `dedicated:` followed
        /// by a client's ID.
        pool: Pool [filterable],
        /// Network fees of the wallet that the institution paid itself: debits minus credits.
        fees: Sides,
        /// How many addresses the wallet has.
        address_count: u64,
        /// The wallet that replaces this one, if users decided to rotate this one.
        successor: Option<WalletId>,
        /// For a sibling wallet: the wallet whose addresses it mirrors.
        original: Option<WalletId>,
        /// What the wallet holds of each asset, according to the books.
        holdings: Vec<HoldingRow>,
        /// When the object last changed.
        updated_at: Timestamp,
        /// The position of the last log entry that changed the object.
        log_position: u64,
    }
    live {
        /// Why the wallet can't pay now, whatever its `state`. `halted`: an emergency halt is in force.
        /// `frozen`: a freeze covers the wallet, or everything. `key_quarantined`: its key is in
        /// quarantine. Null if nothing stops it.
        stopped: Option<WalletStop>,
        /// What the generation of the wallet's key waits for, or a transfer to its omnibus address
        /// or successor.
        state_reason: Option<RenderedReason>,
        /// If the wallet was emptied: what stays in it of each asset, in its smallest unit, because
        /// it is too little. A transfer can still move it.
        left_behind: Option<AssetAmounts> [example(r#"{"litecoin-regtest/ltc":"1200"}"#)],
    }
}

one_of! {
    /// The stage of a wallet's lifecycle.
    pub enum WalletState {
        PendingApproval = "pending_approval",
        Generating = "generating",
        Active = "active",
        Retired = "retired",
        Archived = "archived",
        Failed = "failed",
    }
}

one_of! {
    /// Why a wallet can't pay now.
    pub enum WalletStop {
        Halted = "halted",
        Frozen = "frozen",
        KeyQuarantined = "key_quarantined",
    }
}

child_rows!(HoldingRow in HOLDINGS);

/// Each wallet's ledger balance per asset.
pub static HOLDINGS: Projection = Projection {
    name: "holdings",
    row: "holding",
    description: "What wallets hold according to the books.",
    key: &[HoldingRow::wallet.name, HoldingRow::asset.name],
    owner: None,
    columns: HoldingRow::COLUMNS,
};

row! {
    /// A row of [`HOLDINGS`].
    pub struct HoldingRow in HOLDINGS {
        /// The wallet's ID.
        wallet: WalletId,
        /// What is held: a network and a currency on it.
        asset: Asset,
        /// How much is held: debits minus credits.
        custody: Sides,
    }
}

/// The deposit and change addresses that wallets have derived.
pub static ADDRESSES: Projection = Projection {
    name: "addresses",
    row: "address",
    description: "Addresses of wallets.",
    key: &[AddressRow::wallet.name, AddressRow::branch.name, AddressRow::number.name],
    owner: None,
    columns: AddressRow::COLUMNS,
};

row! {
    /// A row of [`ADDRESSES`].
    pub struct AddressRow in ADDRESSES {
        /// The ID of this object. Sibling wallets have the same addresses under different IDs.
        id: Uuid [filterable],
        /// The wallet to which the address belongs.
        wallet: WalletId [found_by(Lookup::Through(&WALLETS)), filterable],
        /// When the address was created.
        derived_at: Timestamp [found_by(Lookup::Days)],
        /// The address.
        address: Address [found_by(Lookup::Whole), filterable],
        /// `deposit`: clients pay to it. `change`: it receives what is left of the wallet's own
        /// coins.
        branch: Branch,
        /// The address's number within its branch, starting at 0.
        number: u32,
        /// How the address is derived from the key: `branch/number` (BIP 32).
        path: String [example("0/7")],
        /// The account to which deposits at this address belong.
        account: Option<AccountId> [found_by(Lookup::Through(&ACCOUNTS)), filterable],
        /// The client whose account it is.
        client: Option<ClientId> [filterable],
        /// The key from which the address is derived.
        key: KeyId [computed("SELECT key FROM wallets WHERE wallets.wallet = addresses.wallet")],
        /// How signers use the key.
        protocol: Protocol [
            computed("SELECT protocol FROM keys JOIN wallets ON wallets.key = keys.key
             WHERE wallets.wallet = addresses.wallet")
        ],
        /// Whether a deposit has arrived at the address.
        used: bool [computed(USED)],
        /// Whether the 20 deposit addresses before this one are unused. Other wallet software
        /// doesn't look further (BIP 44), so tell it how many addresses there are.
        beyond_gap: bool [computed(BEYOND_GAP)],
        /// When the object last changed.
        updated_at: Timestamp,
        /// The position of the last log entry that changed the object.
        log_position: u64,
    }
    live {
        /// How the address is derived, with the key from which it is derived.
        full_path: String [example("m/0/7 of key 0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f")],
        /// On a payment channel network: the invoice for the requested amount. Only the response to
        /// that request has it. A mirror verifies it, although it isn't in the log.
        invoice: Option<String> [example("lnbc500m1p5k…")],
        /// When `invoice` expires.
        invoice_expires_at: Option<Timestamp>,
    }
}

// Both queries pin their index. SQLite might otherwise choose the one by wallet, and scan all of a
// wallet's deposits for each address.
const USED: &str = "EXISTS (SELECT 1 FROM deposits INDEXED BY deposits_by_address
  WHERE deposits.address = addresses.address AND deposits.wallet = addresses.wallet
    AND deposits.state <> 'reverted')";

const BEYOND_GAP: &str = "branch = 'deposit' AND number >= 20 AND NOT EXISTS (
  SELECT 1 FROM addresses earlier JOIN deposits INDEXED BY deposits_by_address
    ON deposits.address = earlier.address AND deposits.wallet = earlier.wallet AND deposits.state <> 'reverted'
  WHERE earlier.wallet = addresses.wallet AND earlier.branch = 'deposit'
    AND earlier.number < addresses.number AND earlier.number >= addresses.number - 20)";

const _: () = assert!(GAP_LIMIT == 20, "BEYOND_GAP and the description contain this number");
