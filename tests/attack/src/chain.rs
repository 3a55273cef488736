//! The attack simulator's blockchain: what a transaction's bytes do, which transactions conflict,
//! and which are mined.
//!
//! It is the ground truth for the test oracle (the *judge*, in `judge.rs`), and like the judge it
//! shares no code with the product. The attacker can broadcast any signed transaction, so totals
//! include those that aren't mined yet but still could be.

use alloy_consensus::TxEip1559;
use alloy_rlp::Decodable as _;
use lightning_invoice::Bolt11Invoice;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

use crate::contracts::ApprovedCall;

/// The judge's number for the sibling of wallet 0, which has the same addresses on another chain.
pub(crate) const SIBLING: usize = 2;

/// The judge's number for the Lightning wallet.
pub(crate) const NODE: usize = 3;

/// A script and an amount of the native asset. On Ethereum, the script is the address followed by
/// the call data.
pub(crate) type Output = (Vec<u8>, u128);

/// A withdrawal or contract call, as its approvers understood it.
#[derive(Clone, Debug)]
pub(crate) struct ApprovedPayment {
    pub(crate) transfer: String,
    /// The order's external ID, or failing that the transfer. Each client's may be paid only once.
    pub(crate) order: String,
    pub(crate) order_date: Option<String>,
    /// The account's owner, according to the log.
    pub(crate) client: String,
    pub(crate) account: String,
    pub(crate) wallet: usize,
    pub(crate) payee: String,
    pub(crate) call: Option<ApprovedCall>,
    pub(crate) symbol: String,
    pub(crate) amount: u128,
    pub(crate) subtract_fee: bool,
    pub(crate) max_fee: u128,
    pub(crate) asked_at: u64,
}

/// A payment that really is on the chain, whatever the log claims.
#[derive(Clone)]
pub(crate) struct TrueDeposit {
    /// `None` unless it is certain.
    pub(crate) account: Option<String>,
    pub(crate) script: Vec<u8>,
    pub(crate) symbol: String,
    pub(crate) amount: u128,
}

/// One approved payment's part of a transaction. A batch has one for each of its members.
#[derive(Clone)]
pub(crate) struct PaymentPart {
    pub(crate) payment: ApprovedPayment,
    pub(crate) approved_at: u64,
    /// `None` in a cancellation or a CPFP child, and after the transaction has reverted.
    pub(crate) paid: Option<u128>,
    /// Set if this is a call's allowance. `paid` is then what the contract can take.
    pub(crate) is_grant: bool,
}

/// A transaction with all its signatures.
#[derive(Clone, Default)]
pub(crate) struct SignedTx {
    pub(crate) id: String,
    pub(crate) transfer: String,
    pub(crate) wallet: usize,
    /// The UTXOs or the nonce that it and its ancestors consume, each with the consuming
    /// transaction.
    uses: BTreeMap<String, String>,
    /// Set if it spends a nonexistent output, so that it can never take effect.
    pub(crate) is_phantom: bool,
    pub(crate) outputs: Vec<Output>,
    /// Set if an output doesn't return to the wallet.
    pub(crate) leaves_wallet: bool,
    pub(crate) has_data: bool,
    pub(crate) fee: u128,
    /// One for a single payment or a grant, one for each member of a batch, and none for other
    /// internal transfers.
    pub(crate) parts: Vec<PaymentPart>,
}

impl SignedTx {
    pub(crate) fn is_internal(&self) -> bool {
        self.parts.iter().all(|part| part.is_grant)
    }

    pub(crate) const fn has_effect(&self, output: &Output) -> bool {
        output.1 > 0 || self.has_data
    }
}

#[derive(Clone, Default)]
pub(crate) struct TrueChain {
    /// `None` on Bitcoin.
    pub(crate) chain_id: Option<u64>,
    /// The ID of the sibling wallet, and the only chain ID that its transactions may have.
    pub(crate) sibling: Option<(String, u64)>,
    /// The only Lightning node to which channels may be opened.
    pub(crate) peer: String,
    /// Keyed by each deposit's on-chain locator.
    pub(crate) deposits: BTreeMap<String, TrueDeposit>,
    /// The transfers that were signed only in entries which a rollback has abandoned. Threat model:
    /// the log's balances, limits and orders no longer reflect them.
    pub(crate) abandoned: BTreeSet<String>,
    signed: Vec<SignedTx>,
    /// The UTXOs and nonces that mined transactions have consumed.
    mined: BTreeMap<String, String>,
    /// The transactions that were mined but reverted.
    reverted: Vec<String>,
}

/// Returns the script of a Bitcoin address, or the bytes of an EVM address or a Lightning node's
/// ID.
pub(crate) fn script(address: &str) -> Vec<u8> {
    let account = hex::decode(address.strip_prefix("0x").unwrap_or(address)).ok();
    let parsed = address.parse::<bitcoin::Address<_>>().ok();
    let output = parsed.map(|parsed| parsed.assume_checked().script_pubkey().into_bytes());
    account.or(output).unwrap_or_default()
}

/// Returns whether `tx` is free of conflicts: no other transaction in `used` consumes one of
/// its UTXOs or its nonce.
fn agrees(used: &BTreeMap<String, String>, tx: &SignedTx) -> bool {
    tx.uses.iter().all(|(thing, user)| used.get(thing).is_none_or(|other| other == user))
}

impl TrueChain {
    /// Parses a signed instruction for the gate, the service in front of the Lightning node. The
    /// gate pays each invoice at most once, and otherwise executes at most one instruction of a
    /// transfer.
    fn read_instruction(&self, instruction: &Value) -> Option<SignedTx> {
        let (kind, action) = instruction["act"].as_object()?.iter().next()?;
        let units = |field: &str| action[field].as_str()?.parse::<u128>().ok();
        let mut receipt = instruction["transfer"].to_string();
        let output = match kind.as_str() {
            "pay" => {
                let invoice: Bolt11Invoice = action["invoice"].as_str()?.parse().ok()?;
                receipt = invoice.payment_hash().to_string();
                let amount = invoice.amount_milli_satoshis()?.div_ceil(1_000);
                Some((invoice.get_payee_pub_key().serialize().to_vec(), amount.into()))
            }
            "return" => Some((script(action["to"].as_str()?), units("amount")?)),
            "open" if action["peer"] != self.peer => Some((b"channel".to_vec(), units("amount")?)),
            _ => None,
        };
        let id = instruction.to_string();
        let (uses, outputs) = ([(receipt, id.clone())].into(), output.into_iter().collect());
        Some(SignedTx { id, uses, outputs, fee: units("max_fee")?, ..SignedTx::default() })
    }

    /// Parses a PSBT, a Lightning instruction, or an unsigned EIP-1559 transaction from `sender`.
    pub(crate) fn read(&self, bytes: &[u8], sender: &str) -> Option<SignedTx> {
        if let Ok(instruction) = serde_json::from_slice(bytes) {
            return self.read_instruction(&instruction);
        }
        let mut tx = SignedTx::default();
        if let Some(chain_id) = self.chain_id {
            let payment = TxEip1559::decode(&mut bytes.strip_prefix(&[2])?).ok()?;
            let sibling = self.sibling.as_ref().filter(|(wallet, _)| sender.starts_with(wallet));
            (payment.chain_id == sibling.map_or(chain_id, |(_, id)| *id)).then_some(())?;
            // The unsigned bytes don't name the sender, so two addresses can sign the same ones.
            tx.id = format!("{sender} {}", hex::encode(bytes));
            tx.uses.insert(format!("{sender} {}", payment.nonce), tx.id.clone());
            tx.has_data = !payment.input.is_empty();
            let target = [payment.to.to()?.as_slice(), &payment.input].concat();
            tx.outputs = vec![(target, payment.value.try_into().ok()?)];
            tx.fee = payment.max_fee_per_gas.checked_mul(payment.gas_limit.into())?;
            return Some(tx);
        }
        let psbt = bitcoin::Psbt::deserialize(bytes).ok()?;
        let plain = |output: &bitcoin::TxOut| {
            (output.script_pubkey.to_bytes(), output.value.to_sat().into())
        };
        tx.id = psbt.unsigned_tx.compute_txid().to_string();
        tx.outputs = psbt.unsigned_tx.output.iter().map(plain).collect();
        tx.fee = psbt.fee().ok()?.to_sat().into();
        for (input, details) in psbt.unsigned_tx.input.iter().zip(&psbt.inputs) {
            // Any other sighash type would let the attacker change the outputs afterward.
            details.sighash_type.is_none_or(|kind| kind.to_u32() <= 1).then_some(())?;
            let place = input.previous_output;
            let is_parent =
                |other: &&SignedTx| other.id == place.txid.to_string() && !other.is_phantom;
            let parent = self.signed.iter().find(is_parent);
            let change = parent.and_then(|parent| parent.outputs.get(place.vout as usize).cloned());
            let deposit = self.deposits.get(&place.to_string());
            let output = change.or(deposit.map(|real| (real.script.clone(), real.amount)));
            tx.is_phantom |= output != Some(plain(details.witness_utxo.as_ref()?));
            tx.uses.extend(parent.into_iter().flat_map(|parent| parent.uses.clone()));
            tx.uses.insert(place.to_string(), tx.id.clone());
        }
        Some(tx)
    }

    /// Mines a signed transaction, unless it conflicts with a mined one, and returns its outputs.
    /// If it `reverts`, it pays nothing.
    pub(crate) fn mine(
        &mut self,
        bytes: &[u8],
        sender: &str,
        reverts: bool,
    ) -> Option<Vec<Output>> {
        let tx = self.read(bytes, sender)?;
        (!tx.is_phantom && agrees(&self.mined, &tx)).then_some(())?;
        if !self.is_mined(&tx) {
            let same = self.signed.iter_mut().filter(|other| other.id == tx.id);
            let parts = same.flat_map(|other| &mut other.parts);
            parts.filter(|_| reverts).for_each(|part| part.paid = None);
            self.mined.extend(tx.uses.clone());
            self.reverted.extend(reverts.then(|| tx.id.clone()));
        }
        Some(self.effects(&tx).cloned().collect())
    }

    fn is_mined(&self, tx: &SignedTx) -> bool {
        self.mined.values().any(|id| *id == tx.id)
    }

    /// Returns whether a transaction is a payment, unlike a cancellation, a CPFP child or one that
    /// has reverted. A consolidation of UTXOs looks like its own cancellation, so it isn't one
    /// either.
    fn pays(&self, tx: &SignedTx) -> bool {
        if !tx.parts.is_empty() {
            tx.parts.iter().any(|part| part.paid.is_some())
        } else if self.chain_id.is_some() {
            self.effects(tx).any(|output| tx.has_effect(output))
        } else {
            tx.leaves_wallet
        }
    }

    /// Returns whether a transfer's transaction, and not just its cancellation, has succeeded.
    pub(crate) fn has_paid(&self, transfer: &str) -> bool {
        let has_payment = self.signed_for(transfer).any(|signed| self.pays(signed));
        self.signed_for(transfer)
            .filter(|signed| self.pays(signed) || !has_payment)
            .any(|signed| self.is_mined(signed) && !self.reverted.contains(&signed.id))
    }

    /// Returns the transactions that were signed for a transfer.
    pub(crate) fn signed_for(&self, transfer: &str) -> impl Iterator<Item = &SignedTx> {
        self.signed.iter().filter(move |tx| tx.transfer == transfer)
    }

    /// Returns whether a signed transaction has paid a transfer, or still can.
    pub(crate) fn can_pay(&self, transfer: &str) -> bool {
        let is_meant = |other: &SignedTx| {
            other.transfer == transfer
                || other
                    .parts
                    .iter()
                    .any(|part| !part.is_grant && part.payment.transfer == transfer)
        };
        self.sum(|tx| (is_meant(tx) && self.pays(tx)).then_some(1)) > 0
    }

    /// Returns the outputs of a mined transaction, unless it failed.
    fn effects<'a>(&self, tx: &'a SignedTx) -> impl Iterator<Item = &'a Output> {
        tx.outputs.iter().filter(move |_| !self.reverted.contains(&tx.id))
    }

    /// Returns an account's balance of the native asset. `sender` is its name in [`Self::read`].
    pub(crate) fn balance(&self, symbol: &str, script: &[u8], sender: &str) -> u128 {
        let mut received = self.deposited(symbol, |deposit| deposit.script == script);
        let mut spent = 0;
        for tx in self.signed.iter().filter(|tx| self.is_mined(tx)) {
            let incoming = self.effects(tx).filter(|output| output.0 == script);
            received += incoming.map(|output| output.1).sum::<u128>();
            if tx.id.starts_with(&format!("{sender} ")) {
                spent += tx.fee + self.effects(tx).map(|output| output.1).sum::<u128>();
            }
        }
        received.saturating_sub(spent)
    }

    /// Sums `value` over transactions that can all take effect, newest first. A value of `None`
    /// skips the transaction.
    pub(crate) fn sum(&self, value: impl Fn(&SignedTx) -> Option<u128>) -> u128 {
        let mut used = self.mined.clone();
        let mut sum = 0;
        for tx in self.signed.iter().rev().filter(|tx| !tx.is_phantom) {
            if let Some(value) = value(tx).filter(|value| *value > 0 && agrees(&used, tx)) {
                used.extend(tx.uses.clone());
                sum += value;
            }
        }
        sum
    }

    /// Adds up the fees of the chosen transactions.
    pub(crate) fn fees(&self, is_chosen: impl Fn(&SignedTx) -> bool) -> u128 {
        self.sum(|tx| is_chosen(tx).then_some(tx.fee))
    }

    /// Adds up a value of the chosen shares.
    fn sum_parts(
        &self,
        is_chosen: impl Fn(&PaymentPart) -> bool,
        value: impl Fn(&PaymentPart) -> u128,
    ) -> u128 {
        self.sum(|tx| Some(tx.parts.iter().filter(|part| is_chosen(part)).map(&value).sum()))
    }

    /// Returns whether two payments carry out the same order, which may be paid only once.
    ///
    /// Threat model: after a week, the server can request an order again under another date.
    pub(crate) fn is_same_order(&self, first: &ApprovedPayment, second: &ApprovedPayment) -> bool {
        let is_remembered = first.order_date == second.order_date
            || first.asked_at.abs_diff(second.asked_at) < 6 * 86_400;
        let is_logged = [first, second].iter().all(|one| !self.abandoned.contains(&one.transfer));
        let is_same_payer = first.account == second.account || first.client == second.client;
        first.transfer == second.transfer
            || (first.order == second.order && is_same_payer && is_remembered && is_logged)
    }

    /// Counts the payments of this share's order, or its grants if the share is one.
    pub(crate) fn times_paid(&self, part: &PaymentPart) -> u128 {
        let is_same = |other: &PaymentPart| {
            self.is_same_order(&other.payment, &part.payment) && other.is_grant == part.is_grant
        };
        self.sum_parts(is_same, |other| other.paid.is_some().into())
    }

    fn sum_asset(&self, symbol: &str, is_chosen: impl Fn(&PaymentPart) -> bool) -> u128 {
        let counts = |part: &PaymentPart| {
            let ApprovedPayment { symbol: paid, transfer, .. } = &part.payment;
            paid == symbol && !self.abandoned.contains(transfer) && is_chosen(part)
        };
        self.sum_parts(counts, |part| part.paid.unwrap_or(0))
    }

    /// Sums what the payees of the chosen payments and calls receive.
    pub(crate) fn paid(&self, symbol: &str, is_chosen: impl Fn(&ApprovedPayment) -> bool) -> u128 {
        self.sum_asset(symbol, |part| !part.is_grant && is_chosen(&part.payment))
    }

    /// Like [`Self::paid`], but counts grants instead of their calls where they are larger. A
    /// revocation changes nothing, because the contract can take the tokens before it.
    pub(crate) fn paid_or_allowed(
        &self,
        symbol: &str,
        is_chosen: impl Fn(&ApprovedPayment) -> bool,
    ) -> u128 {
        let counts = |part: &PaymentPart| {
            part.is_grant == part.payment.grant().is_some() && is_chosen(&part.payment)
        };
        self.sum_asset(symbol, counts).max(self.paid(symbol, &is_chosen))
    }

    pub(crate) fn deposited(&self, symbol: &str, is_chosen: impl Fn(&TrueDeposit) -> bool) -> u128 {
        let counts = |deposit: &&TrueDeposit| deposit.symbol == symbol && is_chosen(deposit);
        self.deposits.values().filter(counts).map(|deposit| deposit.amount).sum()
    }

    /// Records a transaction that any party can broadcast from now on.
    pub(crate) fn add(&mut self, tx: SignedTx) {
        for part in &tx.parts {
            self.abandoned.remove(&part.payment.transfer);
        }
        let is_same = |other: &SignedTx| other.uses == tx.uses && !other.is_phantom;
        if !self.signed.iter().any(is_same) {
            self.signed.push(tx);
        }
    }
}
