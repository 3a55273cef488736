//! The Lightning chain family: bitcoin sent and received by the institution's own node.
//!
//! Instead of transactions, signers sign [instructions](GateInstruction), also called *orders*, for
//! the *gate*, the service that fronts the node. The rest of Strongroom treats the node as a chain
//! in which each payment is a block.
//!
//! The gate lets at most one instruction per transfer take effect. It deduplicates them by their
//! *receipt*: the invoice's payment hash, or otherwise a hash of the transfer ID.
//!
//! Clients have deposit addresses, as on other networks. Each is a child of the wallet's key, and
//! the gate creates invoices that name it.

pub mod gate;
mod instruction;
mod invoice;
mod message;
mod plan;
#[cfg(test)]
pub(crate) mod tests;

pub use instruction::{GateAction, GateInstruction, SignedGateInstruction};
pub use invoice::payable_invoice;
pub use plan::{LightningTxParams, START_WITHIN_S};

use crate::{
    AddressError, ChainFamily, DecodedTx, KeyAddressError, KeyError, Payable, Payment, Sender,
    SignedTx, SigningPayload, TransactionError, WalletContext,
    bitcoin::Bitcoin,
    ed25519::{self, key_at},
    family::bad,
};
use bitcoin::secp256k1::PublicKey;
use sha2::{Digest, Sha256};
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, Bytes, Network, TransferId, deposit::BlockRef,
    key::Protocol, reasons, wallet::ConflictKey,
};

/// The [`ChainFamily`] for Lightning on Bitcoin mainnet and regtest.
#[derive(Clone, Copy, Debug)]
pub struct Lightning;

impl ChainFamily for Lightning {
    fn namespace(&self) -> &'static str {
        "bolt"
    }

    /// Accepts a node's public key (which an allowlist can name), a client's deposit address, or a
    /// Bitcoin address (for withdrawing the node's on-chain funds).
    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError> {
        let client_address = || {
            let key = Some(text).filter(|text| text.len() == 64)?;
            self.address_of(network, &hex::decode(key).ok()?).ok()
        };
        match node(text).or_else(client_address) {
            Some(address) => Ok(address),
            None => on_chain(network, text),
        }
    }

    fn payable(&self, network: Network, text: &str) -> Result<Payable, AddressError> {
        if let Some(invoice) = invoice::read(network, text) {
            let invoice::Invoice { payee, amount, request, .. } = invoice?;
            return Ok(Payable { to: payee, requested_payment: Some((request, amount)) });
        }
        if node(text).is_some() {
            let reason = "a node's id is no invoice: ask the payee for one with the amount to pay";
            return Err(AddressError::Invoice { reason: reason.to_owned() });
        }
        Ok(Payable { to: on_chain(network, text)?, requested_payment: None })
    }

    fn describe_payable(&self, _: Network) -> String {
        "a BOLT 11 invoice with the amount to pay (lnbc…)".to_owned()
    }

    fn address_of(&self, _: Network, key: &[u8]) -> Result<Address, KeyError> {
        let key: [u8; 32] = key.try_into().map_err(|_length| KeyError)?;
        hex::encode(ed25519::child(&key, None)?).parse().map_err(|_| KeyError)
    }

    fn address_at(
        &self,
        network: Network,
        protocol: Protocol,
        key: &[u8],
        path: AddressPath,
    ) -> Result<Address, KeyAddressError> {
        Ok(self.address_of(network, &key_at(protocol, key, path)?)?)
    }

    fn coin_type(&self, network: Network) -> u32 {
        let bitcoin_network = network.native_asset().network();
        crate::family(bitcoin_network).map_or(0, |family| family.coin_type(bitcoin_network))
    }

    fn min_payment(&self, asset: Asset, to: &Address) -> Result<Amount, AddressError> {
        if node(to.as_str()).is_some() {
            return Ok(Amount::new(1));
        }
        // `to` is a channel outpoint, and closing a channel makes no payment.
        if to.as_str().contains(':') {
            return Ok(Amount::ZERO);
        }
        crate::min_payment(asset.network(), asset, to)
    }

    fn decode(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
    ) -> Result<DecodedTx, TransactionError> {
        let order = GateInstruction::parse(unsigned.as_slice())?;
        // With a different transfer ID, this instruction wouldn't conflict with the transfer's
        // others.
        if context.transfer != Some(order.transfer) {
            return Err(reasons::transaction_transfer_mismatch().into());
        }
        let network = context.active_wallet.network;
        let request = context.intent.and_then(|intent| intent.request.as_ref());
        let (to, amount, receipt) = match (&order.act, request) {
            (GateAction::Pay { invoice, .. }, Some(approved)) => {
                let parsed = invoice::parse(network, invoice.clone()).map_err(bad)?;
                if parsed.request != *approved {
                    return Err(reasons::transaction_invoice_mismatch().into());
                }
                if order.start_before > approved.expires_at {
                    let reason = reasons::transaction_expiry_too_late(
                        order.start_before,
                        approved.expires_at,
                    );
                    return Err(reason.into());
                }
                (parsed.payee, parsed.amount, parsed.request.id)
            }
            (GateAction::Open { peer, amount, .. }, None) => {
                (peer.clone(), *amount, receipt(order.transfer))
            }
            (GateAction::Close { channel, .. }, None) => {
                // Closing moves nothing out of the wallet.
                let to = channel.to_string().parse().map_err(bad)?;
                (to, Amount::ZERO, receipt(order.transfer))
            }
            (GateAction::Return { to, amount, .. }, None) => {
                let to =
                    Some(on_chain(network, to.as_str()).map_err(bad)?).filter(|read| read == to);
                let to = to.ok_or_else(|| bad("the address isn't in its canonical form"))?;
                (to, *amount, receipt(order.transfer))
            }
            (GateAction::Pay { .. }, None)
            | (
                GateAction::Open { .. } | GateAction::Close { .. } | GateAction::Return { .. },
                Some(_),
            ) => {
                return Err(reasons::transaction_invoice_mismatch().into());
            }
        };
        let cost = order.act.max_fee();
        let max_spent = amount.checked_add(cost).ok_or_else(|| bad("above 2^128 satoshis"))?;
        let receipt = receipt.parse().map_err(bad)?;
        Ok(DecodedTx {
            payments: vec![Payment { asset: network.native_asset(), to, amount }],
            cost,
            takes: [(ConflictKey::Receipt(receipt), max_spent)].into(),
            expires: Some(order.start_before),
            sign: vec![SigningPayload {
                path: ed25519::path_of(context.from),
                message: instruction::message(unsigned.as_slice()),
            }],
            id: Some(instruction::id(unsigned.as_slice()).into()),
            ..DecodedTx::default()
        })
    }

    fn assemble(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        let [signature] = signatures else { return Err(bad("expected exactly one signature")) };
        let raw = [signature.as_slice(), unsigned.as_slice()].concat();
        let id = SignedGateInstruction::read(&sender.ed25519_key().map_err(bad)?, &raw)?.id;
        Ok(SignedTx { raw: raw.into(), id: id.into() })
    }

    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>> {
        raw.as_slice().first_chunk().map(|signature| vec![*signature])
    }

    /// Verifies that the block hash is the preimage of the invoice's payment hash. Only the
    /// recipient knows the preimage until the payment is made.
    fn check_proof(&self, unsigned: &Bytes, block: &BlockRef) -> Result<(), TransactionError> {
        let GateAction::Pay { invoice, .. } = GateInstruction::parse(unsigned.as_slice())?.act
        else {
            return Ok(());
        };
        let hash = invoice::payment_hash(&invoice)?;
        let preimage = hex::decode(block.hash.as_str()).map_err(bad)?;
        if hex::encode(Sha256::digest(&preimage)) == hash {
            Ok(())
        } else {
            Err(reasons::transaction_preimage_missing().into())
        }
    }

    fn has_contracts(&self) -> bool {
        false
    }
}

/// Parses an address on the underlying Bitcoin network.
fn on_chain(network: Network, text: &str) -> Result<Address, AddressError> {
    Bitcoin.parse_address(network.native_asset().network(), text)
}

/// Parses a node's hex-encoded public key.
fn node(text: &str) -> Option<Address> {
    let key = Some(text).filter(|text| text.len() == 66)?.parse::<PublicKey>().ok()?;
    key.to_string().parse().ok()
}

/// Returns the conflict key that all instructions of a transfer share, so that at most one can take
/// effect. Instructions that pay an invoice use its payment hash instead.
fn receipt(transfer: TransferId) -> String {
    hex::encode(Sha256::digest(transfer.0.as_bytes()))
}
