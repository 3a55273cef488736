//! The [`ChainFamily`] trait, its registry, and the chain-neutral types that it exchanges.
//!
//! A *family* is a group of networks that share address and transaction formats. Callers look one
//! up with [`family`], and never need to know which families exist.
//!
//! The server builds a transaction with [`Planner::plan`]. Each signer parses it with
//! [`ChainFamily::decode`] and compares its effects with the *intent*, which is what users
//! approved. [`ChainFamily::assemble`] then attaches the signatures.

use crate::{
    AddressError, KeyAddressError, KeyError, MessageScheme, Payable, Payee, Planner,
    SigningPayload, TransactionEffects, bitcoin::Bitcoin, cardano::Cardano, ed25519::key_at,
    ethereum::Ethereum, hd::point_at, key_address, lightning::Lightning, solana::Solana,
    tron::Tron,
};
use std::{collections::BTreeMap, fmt};
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, Bytes, ErrorCode, Intent, Network, Position, Reason,
    Refusal, State, Timestamp, TokenId, Tokens, TransferId, Txid, WalletId,
    deposit::BlockRef,
    key::{ActiveKey, KeyScheme, Protocol},
    reasons,
    transfer::TransferRequest,
    wallet::{ActiveWallet, ConflictKey, Utxo},
};

/// The address and transaction formats shared by a group of networks.
pub trait ChainFamily: MessageScheme {
    /// Returns the CAIP-2 namespace of the family's networks, such as `bip122`.
    fn namespace(&self) -> &'static str;

    /// Validates an untrusted address and returns its canonical form.
    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError>;

    /// Parses the payment details that a recipient provides: an address or, on Lightning, an
    /// invoice.
    fn payable(&self, network: Network, text: &str) -> Result<Payable, AddressError> {
        Ok(Payable { to: self.parse_address(network, text)?, requested_payment: None })
    }

    /// Describes what [`Self::payable`] accepts, so that a user knows what to request from the
    /// recipient.
    fn describe_payable(&self, network: Network) -> String {
        format!("an address on {network}")
    }

    /// Returns whether the canonical address alone shows that funds sent to it are lost.
    fn is_burn_address(&self, _network: Network, _address: &Address) -> bool {
        false
    }

    /// Returns the key, script or account behind an address, or `None` if the address has no
    /// equivalents.
    fn payee(&self, _network: Network, _address: &Address) -> Option<Payee> {
        None
    }

    /// Returns every address on `network` that pays `payee`.
    fn forms(&self, _network: Network, _payee: &Payee) -> Vec<Address> {
        Vec::new()
    }

    /// Verifies that wallets can hold the token, and returns its ID with the contract in canonical
    /// form.
    fn parse_token(&self, network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
        Err(AddressError::token_standard(network, id, "none"))
    }

    /// Returns the address that a public key controls.
    fn address_of(&self, network: Network, key: &[u8]) -> Result<Address, KeyError>;

    /// Derives the address at `path` from a wallet's public key. Not for multisig wallets.
    ///
    /// The default is for secp256k1. Ed25519 families override it with [`crate::ed25519::key_at`].
    fn address_at(
        &self,
        network: Network,
        protocol: Protocol,
        key: &[u8],
        path: AddressPath,
    ) -> Result<Address, KeyAddressError> {
        Ok(self.address_of(network, &point_at(protocol, key, path)?)?)
    }

    /// Returns the SLIP-44 coin type, for derivation paths from a seed.
    fn coin_type(&self, network: Network) -> u32;

    /// Returns the smallest payment of the asset to this address that nodes relay.
    fn min_payment(&self, _asset: Asset, _to: &Address) -> Result<Amount, AddressError> {
        Ok(Amount::ZERO)
    }

    /// Returns [`Self::min_payment`] for the common type of address that needs the most.
    fn min_payment_anywhere(&self, _asset: Asset) -> Option<Amount> {
        None
    }

    /// Parses an unsigned transaction of the wallet, and returns its effects.
    ///
    /// # Errors
    ///
    /// Rejects anything that Strongroom would not have built: unknown fields, non-canonical
    /// encodings, other versions, and contract calls other than a token payment or the approved
    /// call.
    fn decode(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
    ) -> Result<DecodedTx, TransactionError>;

    /// Returns what a transaction does besides paying its fee. `decoded` is the result of
    /// [`Self::decode`]. A family whose decoder takes a payment from the intent must override this.
    fn effects(
        &self,
        context: &WalletContext<'_>,
        _unsigned: &Bytes,
        decoded: &DecodedTx,
    ) -> Result<TransactionEffects, TransactionError> {
        TransactionEffects::from_payments(context, decoded)
    }

    /// Verifies the wallet key's signatures, given in the order of [`DecodedTx::sign`], and
    /// attaches them. For cosigners' signatures, use [`crate::bitcoin::multisig`].
    fn assemble(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError>;

    /// Like [`Self::assemble`], for a transaction that may already be on the network. The
    /// signatures of other transactions that only prepare it are then optional.
    fn assemble_published(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        self.assemble(sender, unsigned, signatures)
    }

    /// Verifies that `raw` is `unsigned` with valid signatures from the wallet's key or cosigners.
    fn check_signed(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        raw: &Bytes,
    ) -> Result<SignedTx, TransactionError> {
        let refuse = || bad("the bytes are not this transaction with signatures");
        let signatures = self.signatures(raw).ok_or_else(refuse)?;
        let assembled = self.assemble_published(sender, unsigned, &signatures)?;
        if assembled.raw == *raw { Ok(assembled) } else { Err(refuse()) }
    }

    /// Returns a multisig wallet's transaction without any signatures, under the ID that it has with
    /// them. `None` for other wallets.
    ///
    /// The log accepts this in place of the signed transaction. A chain accepts more forms of signature
    /// than [`Self::check_signed`] can verify, such as a Safe owner's `approveHash`, so one malicious
    /// cosigner could otherwise make a payment that can never be booked.
    fn without_signatures(&self, _sender: Sender<'_>, _unsigned: &Bytes) -> Option<SignedTx> {
        None
    }

    /// Returns whether `raw`, which [`Self::check_signed`] accepts for `unsigned`, can't be broadcast
    /// because signatures are missing.
    fn lacks_signatures(&self, sender: Sender<'_>, unsigned: &Bytes, raw: &Bytes) -> bool {
        self.without_signatures(sender, unsigned).is_some_and(|bare| bare.raw == *raw)
    }

    /// Extracts the signatures from a signed transaction without verifying them. Returns `None` if
    /// Strongroom could not have signed it.
    ///
    /// Each is `r ‖ s`, or `R ‖ s` for BIP 340. Two signatures under one key with the same first
    /// half indicate nonce reuse, which reveals the key.
    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>>;

    /// Returns the path of the wallet's change address, or `None` on networks without change.
    fn change_path(&self) -> Option<AddressPath> {
        None
    }

    /// Returns the change outputs of a signed transaction that has already been verified.
    fn change(
        &self,
        _context: &WalletContext<'_>,
        _raw: &Bytes,
    ) -> Result<Vec<Utxo>, TransactionError> {
        Ok(Vec::new())
    }

    /// Returns whether a payment to its own sender confirms, and shows up as a deposit.
    fn can_pay_sender(&self) -> bool {
        true
    }

    /// Returns whether one transaction that nodes relay can return all of `utxos` to the wallet.
    ///
    /// The log admits no other reservation, so a stricter rule invalidates existing logs.
    fn allows_cancellation(&self, _context: &WalletContext<'_>, _utxos: &[&Utxo]) -> bool {
        true
    }

    /// Returns whether a CPFP child that pays `fee` can be built and relayed. `ancestors` are the
    /// unsigned transactions of its package: the payment first, and its parent last.
    fn allows_child(
        &self,
        _context: &WalletContext<'_>,
        _ancestors: &[&Bytes],
        _fee: Amount,
    ) -> bool {
        false
    }

    /// Verifies the proof of payment in a confirmed payment's block reference, on networks where
    /// the recipient provides one (Lightning's preimage).
    fn check_proof(&self, _unsigned: &Bytes, _block: &BlockRef) -> Result<(), TransactionError> {
        Ok(())
    }

    /// Returns whether a destination or token can be a contract that rejects or traps a payment, in
    /// which case it must be checked against a node.
    fn has_contracts(&self) -> bool {
        true
    }
}

/// Every chain family in this build.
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

/// Returns the family of `network`, or an error if this build doesn't include it.
pub fn family(network: Network) -> Result<&'static dyn ChainFamily, TransactionError> {
    let namespace = network.namespace();
    let family = FAMILIES.iter().find(|family| family.namespace() == namespace);
    family.copied().ok_or_else(|| unsupported(network))
}

/// The same families as [`FAMILIES`], in a separate list. Signers and the audit tool never
/// reference it, so the linker omits the planning code from their binaries.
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

/// Returns the transaction planner for `network`, or an error if this build doesn't include it.
pub fn planner(network: Network) -> Result<&'static dyn Planner, TransactionError> {
    let planner = PLANNERS.iter().find(|planner| planner.namespace() == network.namespace());
    planner.copied().ok_or_else(|| unsupported(network))
}

fn unsupported(network: Network) -> TransactionError {
    reasons::network_not_in_build(network).into()
}

/// The key and the address that a transaction pays from.
#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    /// The wallet's network.
    pub network: Network,
    /// The wallet's key.
    pub key: &'a ActiveKey,
    /// On account-based networks, the path of the paying address, which the transaction itself
    /// doesn't contain.
    pub from: AddressPath,
}

impl Sender<'_> {
    /// Rejects multisig keys, because an account is controlled by a single key.
    pub(crate) fn check_account(&self) -> Result<(), TransactionError> {
        match self.key.plan.protocol.scheme() {
            KeyScheme::Threshold | KeyScheme::SingleKey => Ok(()),
            KeyScheme::Multisig => Err(bad("a multisig key can't send an account's transactions")),
        }
    }

    /// Returns the paying account's compressed secp256k1 public key.
    pub(crate) fn point(&self) -> Result<[u8; 33], TransactionError> {
        self.check_account()?;
        point_at(self.key.plan.protocol, self.key.public_key.as_slice(), self.from).map_err(bad)
    }

    /// Returns the paying account's Ed25519 public key.
    pub(crate) fn ed25519_key(&self) -> Result<[u8; 32], KeyAddressError> {
        key_at(self.key.plan.protocol, self.key.public_key.as_slice(), self.from)
    }

    /// Returns the path of the paying account's child key, or `None` for the omnibus address, which
    /// uses the wallet's key itself.
    pub(crate) fn child(&self) -> Option<AddressPath> {
        (self.from != AddressPath::OMNIBUS).then_some(self.from)
    }
}

/// A wallet as recorded in the event log. Decoding relies on this, and ignores what a transaction
/// claims about its own wallet.
#[derive(Clone, Copy, Debug)]
pub struct WalletContext<'a> {
    /// The wallet's network, addresses and funds.
    pub active_wallet: &'a ActiveWallet,
    /// The wallet's key.
    pub key: &'a ActiveKey,
    /// The tokens that the current policy allows.
    pub tokens: &'a Tokens,
    /// On account-based networks, the path of the paying address.
    pub from: AddressPath,
    /// The transfer that the transaction is for. `None` for a wallet that only receives.
    pub transfer: Option<TransferId>,
    /// The log entry that requested that transfer. `None` once the state has only its ID, when its
    /// transactions are decoded only for display.
    pub position: Option<Position>,
    /// The approved effect of that transfer.
    pub intent: Option<&'a Intent>,
    /// The call that that transfer makes for a Safe.
    pub submits: Option<&'a strongroom_domain::transfer::SafeSubmission>,
}

impl<'a> WalletContext<'a> {
    /// Looks up a wallet, with its omnibus address as the sender. Accepts a quarantined key,
    /// because the log may contain signatures that it made earlier.
    pub fn from_state(state: &'a State, wallet: WalletId) -> Result<Self, Refusal> {
        let unknown =
            || Refusal::new(ErrorCode::WalletState, reasons::transaction_wallet_missing(wallet));
        let active_wallet = state.wallets.get(&wallet).ok_or_else(unknown)?.active()?;
        let key = state.keys.get(&active_wallet.key).ok_or_else(unknown)?.existing()?;
        let tokens = &state.governance.in_force()?.policy.tokens;
        Ok(Self {
            active_wallet,
            key,
            tokens,
            from: AddressPath::OMNIBUS,
            transfer: None,
            position: None,
            intent: None,
            submits: None,
        })
    }

    /// Returns this context with the transfer, intent and sending address of `request`.
    #[must_use]
    pub fn paying(self, request: &'a TransferRequest) -> Self {
        let intent = &request.intent;
        Self {
            from: request.sender(),
            transfer: Some(intent.transfer),
            position: Some(request.position),
            intent: Some(intent),
            submits: request.submits(),
            ..self
        }
    }

    /// Returns the key and address that the wallet pays from.
    pub const fn sender(&self) -> Sender<'a> {
        Sender { network: self.active_wallet.network, key: self.key, from: self.from }
    }

    /// Returns the path of `address` if it belongs to the wallet. The address is rederived from the
    /// key, because a compromised server could record an attacker's address as the wallet's.
    pub fn path_of(&self, address: &Address) -> Option<AddressPath> {
        let path = self.active_wallet.addresses.get(address)?.path;
        let derived = key_address(self.key, self.active_wallet.network, path);
        (derived.ok()? == *address).then_some(path)
    }
}

/// The effects of an unsigned transaction, and the messages to sign for it.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct DecodedTx {
    /// All payments, excluding change. Empty for a cancellation.
    pub payments: Vec<Payment>,
    /// The maximum fee, in base units of the native asset.
    pub cost: Amount,
    /// The part of `cost` that is charged even if the transaction fails while another attempt can
    /// still pay. Zero unless the network [charges each
    /// attempt](strongroom_domain::FundsModel::charges_each_attempt).
    pub lost_if_failed: Amount,
    /// The UTXOs, nonce or receipt that the transaction consumes, each with the native amount that
    /// leaves the wallet with it. A *receipt* is a single-use identifier of the payment on networks
    /// without UTXOs or nonces.
    pub takes: BTreeMap<ConflictKey, Amount>,
    /// The change outputs that a CPFP child can spend.
    pub change: BTreeMap<ConflictKey, Amount>,
    /// The native amount of every change output.
    pub change_amounts: Vec<Amount>,
    /// The time after which no block can include the transaction. `None` if it never expires.
    pub expires: Option<Timestamp>,
    /// The messages to sign.
    pub sign: Vec<SigningPayload>,
    /// The transaction ID, or `None` if it depends on the signatures.
    pub id: Option<Txid>,
}

/// An amount of one asset that a transaction pays to one address.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Payment {
    /// The asset being paid.
    pub asset: Asset,
    /// The recipient.
    pub to: Address,
    /// The amount, in base units.
    pub amount: Amount,
}

/// A transaction with valid signatures.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedTx {
    /// The bytes to broadcast: BIP 144 on Bitcoin, EIP-2718 on Ethereum.
    pub raw: Bytes,
    /// The transaction ID on the network.
    pub id: Txid,
}

/// Why a transaction can't be built or signed, or why a network is unsupported.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TransactionError {
    /// A check that has its own reason code, because operators need to identify it in the log.
    #[error(transparent)]
    Check(#[from] Reason),
    /// A violation of the family's own format.
    #[error("{diagnostic}")]
    Format {
        /// The parser's message, which is displayed but never stored in the log.
        diagnostic: String,
    },
}

impl TransactionError {
    /// Returns the failed check's reason, or [`reasons::transaction_invalid`] with a diagnostic.
    pub fn into_reason(self) -> Reason {
        match self {
            Self::Check(reason) => reason,
            Self::Format { diagnostic } => {
                reasons::transaction_invalid().with_diagnostic(diagnostic)
            }
        }
    }
}

/// Wraps a message or another error in a [`TransactionError::Format`].
pub(crate) fn bad(error: impl fmt::Display) -> TransactionError {
    TransactionError::Format { diagnostic: error.to_string() }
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
