//! The interface of chain families, and the list of them. No caller needs to know which families
//! exist.
//!
//! The server calls [`Planner::plan`] for a payment. Each signer reads the result with
//! [`ChainFamily::decode`], and compares its effects with what users approved. Then
//! [`ChainFamily::assemble`] adds the signatures.

use crate::{
    AddressError, KeyAddressError, KeyError, MessageScheme, Payable, Payee, Planner,
    SigningPayload, bitcoin::Bitcoin, cardano::Cardano, ed25519::key_at, ethereum::Ethereum,
    hd::point_at, key_address, lightning::Lightning, solana::Solana, tron::Tron,
};
use std::{collections::BTreeMap, fmt};
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, Bytes, ErrorCode, Intent, Network, Refusal, State,
    Timestamp, TokenId, Tokens, TransferId, Txid, WalletId,
    deposit::BlockRef,
    key::{ActiveKey, KeyScheme, Protocol},
    transfer::TransferRequest,
    wallet::{ActiveWallet, ConflictKey, Utxo},
};

/// A chain family: networks with the same formats.
pub trait ChainFamily: MessageScheme {
    /// The namespace in its networks' CAIP-2 ids, such as `bip122`.
    fn namespace(&self) -> &'static str;

    /// Reads an address from outside. Returns the canonical spelling.
    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError>;

    /// Reads the text that a payee sends in order to be paid: an address, or on Lightning an invoice.
    fn payable(&self, network: Network, text: &str) -> Result<Payable, AddressError> {
        Ok(Payable { to: self.parse_address(network, text)?, asks: None })
    }

    /// Describes this text for humans, who ask the payee for it.
    fn payable_form(&self, network: Network) -> String {
        format!("an address on {network}")
    }

    /// The key, script or account that an address of this network pays. `None` if no other address pays the same.
    fn payee(&self, _network: Network, _address: &Address) -> Option<Payee> {
        None
    }

    /// All addresses of this network that pay `payee`.
    fn forms(&self, _network: Network, _payee: &Payee) -> Vec<Address> {
        Vec::new()
    }

    /// Checks that wallets can hold the token. Returns the canonical spelling of its contract.
    fn parse_token(&self, network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
        Err(AddressError::token_standard(network, id, "none"))
    }

    /// The address that a public key can spend from.
    fn address_of(&self, network: Network, key: &[u8]) -> Result<Address, KeyError>;

    /// The address at `path` below a wallet's key. Not for multisig wallets. Networks with Ed25519 use
    /// [`crate::ed25519::key_at`].
    fn address_at(
        &self,
        network: Network,
        protocol: Protocol,
        key: &[u8],
        path: AddressPath,
    ) -> Result<Address, KeyAddressError> {
        Ok(self.address_of(network, &point_at(protocol, key, path)?)?)
    }

    /// The coin type in derivation paths from a seed (SLIP-44).
    fn coin_type(&self, network: Network) -> u32;

    /// The smallest payment of this asset to this address that nodes relay.
    fn min_payment(&self, _asset: Asset, _to: &Address) -> Result<Amount, AddressError> {
        Ok(Amount::ZERO)
    }

    /// Reads an unsigned transaction of this wallet. Refuses everything that Strongroom would not
    /// have written: unknown fields, second encodings, other versions, contract calls that don't
    /// pay a token.
    fn decode(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
    ) -> Result<DecodedTx, TransactionError>;

    /// Adds the signatures of the wallet's key, in the order of [`DecodedTx::sign`], after verifying
    /// each. Use [`crate::bitcoin::multisig`] for cosigners' signatures.
    fn assemble(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError>;

    /// Checks that `raw` is this transaction with valid signatures of the wallet's key or
    /// cosigners.
    fn check_signed(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        raw: &Bytes,
    ) -> Result<SignedTx, TransactionError> {
        let refuse = || bad("the bytes are not this transaction with signatures");
        let signatures = self.signatures(raw).ok_or_else(refuse)?;
        let assembled = self.assemble(sender, unsigned, &signatures)?;
        if assembled.raw == *raw { Ok(assembled) } else { Err(refuse()) }
    }

    /// The signatures in a signed transaction, without verifying them: `r ‖ s`, or `R ‖ s` of BIP
    /// 340. Two with the same first half under one key reveal that key. Returns `None` if
    /// Strongroom could not have signed these bytes.
    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>>;

    /// The wallet's change address. `None` on networks without change.
    fn change_path(&self) -> Option<AddressPath> {
        None
    }

    /// The change in a signed transaction that was checked before.
    fn change(
        &self,
        _context: &WalletContext<'_>,
        _raw: &Bytes,
    ) -> Result<Vec<Utxo>, TransactionError> {
        Ok(Vec::new())
    }

    /// Checks that the block of a final payment proves it, on networks where payees give a proof.
    fn check_proof(&self, _unsigned: &Bytes, _block: &BlockRef) -> Result<(), TransactionError> {
        Ok(())
    }

    /// Whether the node must be asked about a destination or a token, because it can be a program that rejects or keeps
    /// a payment.
    fn has_contracts(&self) -> bool {
        true
    }

    /// Whether the wallet's omnibus address pays the network for internal transfers of tokens from clients' addresses.
    /// Otherwise those addresses get native coins first.
    fn omnibus_pays_for_tokens(&self) -> bool {
        false
    }
}

pub static FAMILIES: &[&dyn ChainFamily] = &[
    &Bitcoin,
    &Ethereum,
    &Solana,
    &Tron,
    &Cardano,
    #[cfg(feature = "starknet")]
    &crate::starknet::Starknet,
    &Lightning,
];

pub fn family(network: Network) -> Result<&'static dyn ChainFamily, TransactionError> {
    let namespace = network.namespace();
    let family = FAMILIES.iter().find(|family| family.namespace() == namespace);
    family.copied().ok_or_else(|| unsupported(network))
}

/// The same families, in a list of their own. Signers and the audit tool never name it, so the linker leaves the code
/// that plans transactions out of their programs.
static PLANNERS: &[&dyn Planner] = &[
    &Bitcoin,
    &Ethereum,
    &Solana,
    &Tron,
    &Cardano,
    #[cfg(feature = "starknet")]
    &crate::starknet::Starknet,
    &Lightning,
];

pub fn planner(network: Network) -> Result<&'static dyn Planner, TransactionError> {
    let planner = PLANNERS.iter().find(|planner| planner.namespace() == network.namespace());
    planner.copied().ok_or_else(|| unsupported(network))
}

fn unsupported(network: Network) -> TransactionError {
    TransactionError(format!("this program was built without support for {network}"))
}

/// The key and the address that a transaction pays from.
#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    pub network: Network,
    pub key: &'a ActiveKey,
    /// On account networks, the wallet's address that pays. The transaction doesn't contain it.
    pub from: AddressPath,
}

impl Sender<'_> {
    /// Refuses keys with cosigners, because an account has one key.
    pub(crate) fn check_account(&self) -> Result<(), TransactionError> {
        match self.key.plan.protocol.scheme() {
            KeyScheme::Threshold | KeyScheme::SingleKey => Ok(()),
            KeyScheme::Multisig => Err(bad("an account has one key, and no cosigners")),
        }
    }

    /// The secp256k1 key of the account that pays.
    pub(crate) fn point(&self) -> Result<[u8; 33], TransactionError> {
        self.check_account()?;
        point_at(self.key.plan.protocol, self.key.public_key.as_slice(), self.from).map_err(bad)
    }

    /// The Ed25519 key of the account that pays.
    pub(crate) fn ed25519_key(&self) -> Result<[u8; 32], KeyAddressError> {
        key_at(self.key.plan.protocol, self.key.public_key.as_slice(), self.from)
    }

    /// The path of the account's key below the wallet's. `None` for the wallet's own account.
    pub(crate) fn child(&self) -> Option<AddressPath> {
        (self.from != AddressPath::OMNIBUS).then_some(self.from)
    }
}

/// A wallet, as the log has it. What a transaction claims about its own wallet is ignored.
#[derive(Clone, Copy, Debug)]
pub struct WalletContext<'a> {
    pub active_wallet: &'a ActiveWallet,
    pub key: &'a ActiveKey,
    /// The tokens that the current policy allows.
    pub tokens: &'a Tokens,
    /// On account networks, the wallet's address that pays.
    pub from: AddressPath,
    /// The transfer that the transaction is for. `None` for a wallet that only receives.
    pub transfer: Option<TransferId>,
    /// The approved effect of that transfer.
    pub intent: Option<&'a Intent>,
}

impl<'a> WalletContext<'a> {
    /// Looks up a wallet that pays from its own address. Accepts a quarantined key, because the log
    /// may contain its earlier signatures.
    pub fn from_state(state: &'a State, wallet: WalletId) -> Result<Self, Refusal> {
        let unknown = || Refusal::new(ErrorCode::WalletState, "the log has no such wallet or key");
        let active_wallet = state.wallets.get(&wallet).ok_or_else(unknown)?.active()?;
        let key = state.keys.get(&active_wallet.key).ok_or_else(unknown)?.existing()?;
        let tokens = &state.governance.in_force()?.policy.tokens;
        Ok(Self {
            active_wallet,
            key,
            tokens,
            from: AddressPath::OMNIBUS,
            transfer: None,
            intent: None,
        })
    }

    /// The same wallet, paying for this transfer from the address that it uses.
    #[must_use]
    pub fn paying(self, request: &'a TransferRequest) -> Self {
        let intent = &request.intent;
        Self {
            from: request.sender(),
            transfer: Some(intent.transfer),
            intent: Some(intent),
            ..self
        }
    }

    pub const fn sender(&self) -> Sender<'a> {
        Sender { network: self.active_wallet.network, key: self.key, from: self.from }
    }

    /// The path of one of the wallet's addresses. Derives the address from the key, because the log
    /// could list a stranger's address as the wallet's.
    pub fn path_of(&self, address: &Address) -> Option<AddressPath> {
        let path = self.active_wallet.addresses.get(address)?.path;
        let derived = key_address(self.key, self.active_wallet.network, path);
        (derived.ok()? == *address).then_some(path)
    }
}

/// The effects of an unsigned transaction, and the messages to sign for it.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct DecodedTx {
    /// All payments, without change. Empty for a cancellation.
    pub payments: Vec<Payment>,
    /// The maximum fee, in base units of the native asset.
    pub cost: Amount,
    /// The part of `cost` that the network takes also if the transaction fails and another one can still pay. 0
    /// unless the network [charges each attempt](strongroom_domain::FundsModel::charges_each_attempt).
    pub lost_if_failed: Amount,
    /// The UTXOs, nonce or new account that it uses, and how much of the native asset leaves the
    /// wallet with each.
    pub takes: BTreeMap<ConflictKey, Amount>,
    /// The change outputs that a CPFP child can spend.
    pub change: BTreeMap<ConflictKey, Amount>,
    /// The time after which no block can contain it. `None` if it never expires.
    pub expires: Option<Timestamp>,
    /// The messages to sign.
    pub sign: Vec<SigningPayload>,
    /// The transaction's id on the network, unless signatures will change it.
    pub id: Option<Txid>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Payment {
    pub asset: Asset,
    pub to: Address,
    /// In base units.
    pub amount: Amount,
}

impl fmt::Display for Payment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} to {}", self.amount, self.asset, self.to)
    }
}

/// A transaction with valid signatures.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedTx {
    /// The bytes to broadcast: BIP 144 on Bitcoin, EIP-2718 on Ethereum.
    pub raw: Bytes,
    pub id: Txid,
}

/// Why Strongroom would not make or sign a transaction, or why a network has no family.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct TransactionError(pub String);

pub(crate) fn bad(error: impl fmt::Display) -> TransactionError {
    TransactionError(error.to_string())
}

/// Checks that there is one signature for each message.
pub(crate) fn check_count(
    signatures: &[[u8; 64]],
    expected: usize,
) -> Result<(), TransactionError> {
    if signatures.len() == expected {
        return Ok(());
    }
    Err(bad(format!("{} signatures; expected {expected}", signatures.len())))
}
