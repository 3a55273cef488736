//! Parsing and validation of BOLT 11 invoices, the signed payment requests that Lightning
//! recipients issue.
//!
//! An invoice is parsed when a withdrawal is requested, and again by each signer. It must specify
//! an amount and be for the wallet's network.

use crate::{AddressError, TransactionError, family::bad};
use lightning_invoice::{
    Bolt11Invoice, Bolt11InvoiceDescriptionRef, Bolt11ParseError, Bolt11SemanticError, Currency,
    ParseOrSemanticError,
};
use strongroom_domain::{
    Address, Amount, DepositId, Network, PaymentRequest, State, Timestamp, WalletId,
};

/// The contents of a valid invoice.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Invoice {
    /// The recipient node's public key.
    pub(super) payee: Address,
    /// The amount in satoshis, rounded up.
    pub(super) amount: Amount,
    /// The invoice string, payment hash and expiry.
    pub(super) request: PaymentRequest,
    /// The description, unless the invoice has only its hash.
    pub(super) description: Option<String>,
}

impl Invoice {
    /// Returns whether `node` has issued it for a deposit of `amount` to the address `to`.
    pub(super) fn pays(&self, node: &Address, to: &Address, amount: Amount) -> bool {
        self.payee == *node
            && self.description.as_deref() == Some(to.as_str())
            && self.amount == amount
    }
}

/// Returns the prefix of the network's invoices.
fn prefix(network: Network) -> &'static str {
    if network == Network::LIGHTNING { "lnbc" } else { "lnbcrt" }
}

fn currency(network: Network) -> Currency {
    if network == Network::LIGHTNING { Currency::Bitcoin } else { Currency::Regtest }
}

/// Lowercases `text` and strips the `lightning:` scheme used in QR codes and links. Returns `None`
/// if it doesn't look like an invoice.
fn strip_scheme(text: &str) -> Option<String> {
    let text = text.trim().to_lowercase();
    let text = text.strip_prefix("lightning:").unwrap_or(&text);
    text.starts_with("ln").then(|| text.to_owned())
}

/// Parses an invoice from a message, link or QR code. Returns `None` if `text` doesn't look like
/// one.
pub(super) fn read(network: Network, text: &str) -> Option<Result<Invoice, AddressError>> {
    strip_scheme(text).map(|text| parse(network, text))
}

/// Parses an invoice and verifies the recipient's signature.
pub(super) fn parse(network: Network, text: String) -> Result<Invoice, AddressError> {
    let refuse = |reason: &str| AddressError::Invoice { reason: reason.to_owned() };
    let invoice: Bolt11Invoice = text.parse().map_err(|error| match error {
        ParseOrSemanticError::ParseError(Bolt11ParseError::Bech32Error(_)) => {
            AddressError::Checksum
        }
        ParseOrSemanticError::SemanticError(Bolt11SemanticError::InvalidSignature) => {
            refuse("its payee has not signed this invoice: ask for a new one")
        }
        other @ (ParseOrSemanticError::ParseError(_) | ParseOrSemanticError::SemanticError(_)) => {
            refuse(&format!("this invoice can't be paid ({other}): ask the payee for a new one"))
        }
    })?;
    if invoice.currency() != currency(network) {
        let actual = text.chars().take(6).collect::<String>() + "…";
        return Err(AddressError::WrongNetwork {
            actual,
            network,
            expected: format!("{}…", prefix(network)),
        });
    }
    let millisatoshis = invoice.amount_milli_satoshis().filter(|millisatoshis| *millisatoshis > 0);
    let millisatoshis = millisatoshis.ok_or_else(|| {
        refuse("the invoice names no amount: ask the payee for one with the amount to pay")
    })?;
    let expiry =
        invoice.expires_at().and_then(|since_1970| u64::try_from(since_1970.as_micros()).ok());
    let expires_at_micros = expiry.ok_or_else(|| refuse("the invoice never expires"))?;
    let payee = invoice.get_payee_pub_key().to_string().parse()?;
    let id = invoice.payment_hash().to_string();
    let description = match invoice.description() {
        Bolt11InvoiceDescriptionRef::Direct(description) => Some(description.to_string()),
        Bolt11InvoiceDescriptionRef::Hash(_) => None,
    };
    Ok(Invoice {
        payee,
        description,
        amount: Amount::new(millisatoshis.div_ceil(1_000).into()),
        request: PaymentRequest { text, id, expires_at: Timestamp::from_micros(expires_at_micros) },
    })
}

/// Verifies an invoice for a deposit of `amount` to one of the wallet's addresses, and returns it.
///
/// The node that the policy names must have signed it, with `to` as its description, because the
/// gate credits that address. It must also be unexpired and unpaid: the log shows a paid invoice's
/// preimage, with which any node on the route could keep a second payment.
pub fn payable_invoice(
    state: &State,
    wallet: WalletId,
    text: &str,
    to: &Address,
    amount: Amount,
    now: Timestamp,
) -> Option<PaymentRequest> {
    let network = state.network_of(wallet)?;
    let node = state.governance.in_force().ok()?.policy.own_node(network)?;
    let invoice = read(network, text)?.ok().filter(|invoice| invoice.pays(&node.id, to, amount))?;
    let deposit = DepositId::derive(network, &invoice.request.id);
    let is_paid = state.deposits.contains_key(&deposit)
        || state.gate_deposits(network).iter().any(|(id, ..)| *id == deposit);
    (!is_paid && now < invoice.request.expires_at).then_some(invoice.request)
}

/// Returns the payment hash of an invoice that has already been validated.
pub(super) fn payment_hash(text: &str) -> Result<String, TransactionError> {
    let invoice: Bolt11Invoice = text.parse().map_err(bad)?;
    Ok(invoice.payment_hash().to_string())
}
