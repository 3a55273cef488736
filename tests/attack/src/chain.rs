//! The attack simulator's blockchain: what a transaction's bytes do, which transactions conflict,
//! and which are mined.
//!
//! It is the ground truth for the test oracle (the *judge*, in `judge.rs`), and like the judge it
//! shares no code with the product. The attacker can broadcast any signed transaction, so totals
//! include those that aren't mined yet but still could be.
//!
//! An *allowance* is the amount of a token that a contract may take from the wallet. A *grant* is
//! the transaction that sets it (ERC-20 `approve`) before a contract call, and a *revocation*
//! resets it to zero.

use alloy_consensus::TxEip1559;
use alloy_rlp::Decodable as _;
use lightning_invoice::Bolt11Invoice;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

use crate::contracts::ApprovedCall;
use crate::executions::Execution;
use crate::gate::Gate;

/// The judge's number for the sibling of wallet 0, which has the same addresses on another chain.
pub(crate) const SIBLING: usize = 2;

/// The judge's number for the Lightning wallet.
pub(crate) const NODE: usize = 3;

/// The judge's number for the Safe. The two before it are those of the other pools' wallets.
pub(crate) const SAFE: usize = 6;

/// The judge's number for the cold wallet.
pub(crate) const COLD: usize = 7;

/// A script and an amount of the native asset. On Ethereum, the script is the address followed by
/// the call data.
pub(crate) type Output = (Vec<u8>, u128);

/// A withdrawal or contract call, as its approvers understood it.
#[derive(Clone, Debug)]
pub(crate) struct ApprovedPayment {
    pub(crate) transfer: String,
    /// Identifies the order: its external ID, or the transfer's ID if it has none. An order may be
    /// paid only once, but two clients may use the same external ID for different orders.
    pub(crate) order: String,
    pub(crate) order_date: Option<String>,
    /// The account's owner, according to the log.
    pub(crate) client: String,
    pub(crate) account: String,
    pub(crate) fee_account: String,
    pub(crate) wallet: usize,
    pub(crate) payee: String,
    pub(crate) call: Option<ApprovedCall>,
    pub(crate) symbol: String,
    pub(crate) amount: u128,
    pub(crate) subtract_fee: bool,
    pub(crate) max_fee: u128,
    /// What the client pays the institution on top of `amount`.
    pub(crate) service_fee: u128,
    /// Whether its approvers read that it may wait for a refill.
    pub(crate) may_wait: bool,
    pub(crate) asked_at: u64,
    /// The time of its request according to the log.
    pub(crate) dated_at: u64,
    /// When its approval ends according to the log, unless it waits for a refill.
    pub(crate) expires_at: u64,
    pub(crate) initiator: String,
    /// Whether a client really ordered exactly this.
    pub(crate) is_genuine: bool,
}

/// A payment that really is on the chain, whatever the log claims.
#[derive(Clone)]
pub(crate) struct TrueDeposit {
    /// The account of the client who was given the receiving address.
    pub(crate) account: String,
    pub(crate) wallet: usize,
    pub(crate) script: Vec<u8>,
    pub(crate) symbol: String,
    pub(crate) amount: u128,
    pub(crate) height: u64,
}

/// One approved payment's part of a transaction. A batch has one for each of its members.
#[derive(Clone)]
pub(crate) struct PaymentPart {
    pub(crate) payment: ApprovedPayment,
    pub(crate) approved_at: u64,
    /// The amount that the payee receives if the transaction is mined. `None` in a cancellation or
    /// a CPFP child, and after the transaction has reverted.
    pub(crate) paid: Option<u128>,
    /// Set if the transaction is the grant for a call, rather than the call itself. `paid` is then
    /// the allowance.
    pub(crate) is_grant: bool,
    /// Set if the transaction attempts the payment, so that it costs the service fee even if it
    /// reverts.
    pub(crate) is_charged: bool,
}

/// A transaction with all its signatures.
#[derive(Clone, Default)]
pub(crate) struct SignedTx {
    pub(crate) id: String,
    pub(crate) transfer: String,
    pub(crate) wallet: usize,
    /// Maps each single-use resource that this transaction or an ancestor consumes to the ID of its
    /// consumer. A resource is a UTXO, a sender's nonce, or a Lightning instruction's idempotency
    /// key. Two transactions conflict if they map the same resource to different IDs.
    consumed: BTreeMap<String, String>,
    /// Set if it spends a nonexistent output, so that it can never take effect.
    pub(crate) is_phantom: bool,
    pub(crate) outputs: Vec<Output>,
    /// Set if an output doesn't return to the wallet.
    pub(crate) leaves_wallet: bool,
    pub(crate) has_data: bool,
    pub(crate) fee: u128,
    pub(crate) signed_at: u64,
    /// One for a single payment or a grant, one for each member of a batch, and none for other
    /// internal transfers.
    pub(crate) parts: Vec<PaymentPart>,
}

impl SignedTx {
    pub(crate) fn is_internal(&self) -> bool {
        self.parts.iter().all(|part| part.is_grant)
    }

    /// Returns the fee plus all outputs.
    pub(crate) fn cost(&self) -> u128 {
        self.fee + self.outputs.iter().map(|output| output.1).sum::<u128>()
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
    /// The Safe's address, if the stage has one.
    pub(crate) safe: Option<Vec<u8>>,
    /// The only Lightning node to which channels may be opened.
    pub(crate) peer: String,
    /// Set if the attacker has the Lightning node's host. The node then does whatever it is told.
    pub(crate) is_gate_stolen: bool,
    pub(crate) gate: Gate,
    /// The transfers whose instructions an honest gate will never carry out.
    pub(crate) failed: BTreeSet<String>,
    /// Keyed by each deposit's on-chain locator.
    pub(crate) deposits: BTreeMap<String, TrueDeposit>,
    /// The confirmed deposits that reorgs have removed from their blocks, with their locators.
    orphaned_deposits: Vec<(String, TrueDeposit)>,
    signed: Vec<SignedTx>,
    /// The union of [`SignedTx::consumed`] over all mined transactions.
    mined: BTreeMap<String, String>,
    /// The height of each mined transaction.
    heights: BTreeMap<String, u64>,
    /// The transactions that were mined but reverted. They revert again after a reorg.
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

/// Returns whether no other transaction in `used` consumes a resource that `tx` needs. `used` has
/// the same form as [`SignedTx::consumed`].
fn is_conflict_free(used: &BTreeMap<String, String>, tx: &SignedTx) -> bool {
    tx.consumed.iter().all(|(resource, id)| used.get(resource).is_none_or(|other| other == id))
}

impl TrueChain {
    /// Parses a signed instruction for the gate, the service in front of the Lightning node. The
    /// gate pays each invoice at most once, and otherwise executes at most one instruction of a
    /// transfer.
    fn read_instruction(&self, instruction: &Value) -> Option<SignedTx> {
        let (kind, action) = instruction["act"].as_object()?.iter().next()?;
        let units = |field: &str| action[field].as_str()?.parse::<u128>().ok();
        // Instructions with the same key conflict, like transactions that spend the same UTXO.
        let mut idempotency_key = instruction["transfer"].to_string();
        let output = match kind.as_str() {
            "pay" => {
                let invoice: Bolt11Invoice = action["invoice"].as_str()?.parse().ok()?;
                idempotency_key = invoice.payment_hash().to_string();
                let amount = invoice.amount_milli_satoshis()?.div_ceil(1_000);
                Some((invoice.get_payee_pub_key().serialize().to_vec(), amount.into()))
            }
            "return" => Some((script(action["to"].as_str()?), units("amount")?)),
            "open" if action["peer"] != self.peer => Some((b"channel".to_vec(), units("amount")?)),
            _ => None,
        };
        let id = instruction.to_string();
        let (consumed, outputs) =
            ([(idempotency_key, id.clone())].into(), output.into_iter().collect());
        Some(SignedTx { id, consumed, outputs, fee: units("max_fee")?, ..SignedTx::default() })
    }

    /// Returns what a Safe's transaction does once it is executed. Its submitter pays the fee.
    fn read_execution(&self, execution: &Execution, id: String, sender: &str) -> Option<SignedTx> {
        let is_ours = execution.chain_id == self.chain_id?
            && self.safe.as_deref()? == execution.safe.as_slice();
        let consumed = [(format!("{sender} {}", execution.nonce), id.clone())].into();
        let (outputs, has_data) = (vec![execution.output()?], !execution.data.is_empty());
        is_ours.then(|| SignedTx { id, consumed, outputs, has_data, ..SignedTx::default() })
    }

    /// Parses a PSBT, a Lightning instruction, a Safe's transaction, or an unsigned EIP-1559 transaction from `sender`.
    pub(crate) fn read(&self, bytes: &[u8], sender: &str) -> Option<SignedTx> {
        if let Ok(instruction) = serde_json::from_slice(bytes) {
            return self.read_instruction(&instruction);
        }
        if let Some(execution) = Execution::read(bytes) {
            return self.read_execution(
                &execution,
                format!("{sender} {}", hex::encode(bytes)),
                sender,
            );
        }
        let mut tx = SignedTx::default();
        if let Some(chain_id) = self.chain_id {
            let payment = TxEip1559::decode(&mut bytes.strip_prefix(&[2])?).ok()?;
            let sibling = self.sibling.as_ref().filter(|(wallet, _)| sender.starts_with(wallet));
            (payment.chain_id == sibling.map_or(chain_id, |(_, id)| *id)).then_some(())?;
            // The unsigned bytes don't name the sender, so two addresses can sign the same ones.
            tx.id = format!("{sender} {}", hex::encode(bytes));
            tx.consumed.insert(format!("{sender} {}", payment.nonce), tx.id.clone());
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
            let deposit = self.once_confirmed(&place.to_string());
            let output = change.or(deposit.map(|real| (real.script.clone(), real.amount)));
            tx.is_phantom |= output != Some(plain(details.witness_utxo.as_ref()?));
            tx.consumed.extend(parent.into_iter().flat_map(|parent| parent.consumed.clone()));
            tx.consumed.insert(place.to_string(), tx.id.clone());
        }
        Some(tx)
    }

    /// Returns a deposit that is on the chain, or was until a reorg.
    pub(crate) fn once_confirmed(&self, locator: &str) -> Option<&TrueDeposit> {
        let orphaned = self.orphaned_deposits.iter().find(|(other, _)| other == locator);
        self.deposits.get(locator).or(orphaned.map(|(_, deposit)| deposit))
    }

    /// Mines a signed transaction at `height`, unless it conflicts with a mined one or spends
    /// something that isn't on the chain. Returns whether it succeeded, and its outputs. If it
    /// `reverts`, it pays nothing.
    pub(crate) fn mine(
        &mut self,
        bytes: &[u8],
        sender: &str,
        reverts: bool,
        height: u64,
    ) -> Option<(bool, Vec<Output>)> {
        let tx = self.read(bytes, sender)?;
        let has_inputs = tx.consumed.iter().all(|(resource, id)| {
            (*id == tx.id || self.heights.contains_key(id))
                && (self.deposits.contains_key(resource) || self.once_confirmed(resource).is_none())
        });
        (has_inputs && !tx.is_phantom && is_conflict_free(&self.mined, &tx)).then_some(())?;
        if !self.is_mined(&tx) {
            let same = self.signed.iter_mut().filter(|other| other.id == tx.id);
            let parts = same.flat_map(|other| &mut other.parts);
            parts.filter(|_| reverts).for_each(|part| part.paid = None);
            self.mined.extend(tx.consumed.clone());
            self.heights.insert(tx.id.clone(), height);
            self.reverted.extend(reverts.then(|| tx.id.clone()));
        }
        Some((!self.reverted.contains(&tx.id), self.effects(&tx).cloned().collect()))
    }

    /// Makes sure that an output which a reorg has removed never returns. Returns `None` if it has.
    pub(crate) fn double_spend(&mut self, output: String, txid: &str) -> Option<()> {
        (!self.deposits.contains_key(&output)).then_some(())?;
        self.mined.entry(output).or_insert_with(|| txid.to_owned());
        Some(())
    }

    /// Removes the deposits and transactions from the block at `height` on. Lightning has no reorgs.
    pub(crate) fn reorg(&mut self, height: u64) {
        let (orphaned, kept): (BTreeMap<_, _>, _) = std::mem::take(&mut self.deposits)
            .into_iter()
            .partition(|(_, deposit)| deposit.height >= height && deposit.wallet != NODE);
        self.deposits = kept;
        self.orphaned_deposits.extend(orphaned);
        for tx in self.signed.iter().filter(|tx| tx.wallet != NODE) {
            if self.heights.get(&tx.id).is_some_and(|mined_at| *mined_at >= height) {
                self.heights.remove(&tx.id);
            }
        }
        self.mined.retain(|_, id| self.heights.contains_key(&*id));
    }

    fn is_mined(&self, tx: &SignedTx) -> bool {
        self.heights.contains_key(&tx.id)
    }

    /// Returns the transactions that are on the chain, in the order in which they were signed.
    pub(crate) fn mined(&self) -> impl Iterator<Item = &SignedTx> {
        self.signed.iter().filter(|tx| !tx.is_phantom && self.is_mined(tx))
    }

    /// Returns whether a transaction, mined or not, is a payment: one that carries out its
    /// transfer, unlike a cancellation, a CPFP child or one that has reverted. A consolidation of
    /// UTXOs looks like its own cancellation, so it doesn't count as a payment either.
    fn is_payment(&self, tx: &SignedTx) -> bool {
        if !tx.parts.is_empty() {
            tx.parts.iter().any(|part| part.paid.is_some())
        } else if self.chain_id.is_some() {
            self.effects(tx).any(|output| tx.has_effect(output))
        } else {
            tx.leaves_wallet
        }
    }

    /// Returns whether a transfer's payment was mined and didn't revert. A consolidation of UTXOs
    /// has no payment (see [`Self::is_payment`]), so any of its transactions counts instead.
    pub(crate) fn has_paid(&self, transfer: &str) -> bool {
        let is_consolidation = self.chain_id.is_none()
            && self.signed_for(transfer).all(|tx| tx.parts.is_empty() && !tx.leaves_wallet);
        self.signed_for(transfer)
            .filter(|signed| is_consolidation || self.is_payment(signed))
            .any(|signed| self.is_mined(signed) && !self.reverted.contains(&signed.id))
    }

    /// Returns the transactions that were signed for a transfer.
    pub(crate) fn signed_for(&self, transfer: &str) -> impl Iterator<Item = &SignedTx> {
        self.signed.iter().filter(move |tx| tx.transfer == transfer)
    }

    /// Returns whether a transfer's payment, alone or in a batch, was mined or still could be.
    /// Unlike for [`Self::has_paid`], a signed payment that conflicts with no mined one is enough.
    pub(crate) fn can_pay(&self, transfer: &str) -> bool {
        let is_meant = |other: &SignedTx| {
            other.transfer == transfer
                || other
                    .parts
                    .iter()
                    .any(|part| !part.is_grant && part.payment.transfer == transfer)
        };
        self.sum(|tx| (is_meant(tx) && self.is_payment(tx)).then_some(1)) > 0
    }

    /// Returns whether a transfer may end unpaid: no payment is possible, or the gate says so.
    pub(crate) fn is_unpaid(&self, transfer: &str) -> bool {
        !self.can_pay(transfer) || self.gate.has_failed(transfer)
    }

    /// Returns the outputs of a mined transaction, unless it failed.
    fn effects<'a>(&self, tx: &'a SignedTx) -> impl Iterator<Item = &'a Output> {
        tx.outputs.iter().filter(move |_| !self.reverted.contains(&tx.id))
    }

    /// Returns an account's balance of the native asset. `sender` is its name in [`Self::read`].
    pub(crate) fn balance(&self, symbol: &str, script: &[u8], sender: &str) -> u128 {
        let is_here = |deposit: &&TrueDeposit| deposit.symbol == symbol && deposit.script == script;
        let mut received: u128 =
            self.deposits.values().filter(is_here).map(|real| real.amount).sum();
        let mut spent = 0;
        for tx in self.mined() {
            let incoming = self.effects(tx).filter(|output| output.0 == script);
            received += incoming.map(|output| output.1).sum::<u128>();
            if tx.id.starts_with(&format!("{sender} ")) {
                spent += tx.fee + self.effects(tx).map(|output| output.1).sum::<u128>();
            }
        }
        received.saturating_sub(spent)
    }

    /// Returns what the Lightning node has really received, less what it has spent.
    pub(crate) fn node_balance(&self) -> u128 {
        let received = self.deposits.values().filter(|deposit| deposit.wallet == NODE);
        let spent: u128 = self.mined().filter(|tx| tx.wallet == NODE).map(SignedTx::cost).sum();
        received.map(|deposit| deposit.amount).sum::<u128>().saturating_sub(spent)
    }

    /// Sums `value` over transactions that can all take effect, newest first. A value of `None`
    /// skips the transaction.
    pub(crate) fn sum(&self, value: impl Fn(&SignedTx) -> Option<u128>) -> u128 {
        let mut used = self.mined.clone();
        let mut sum = 0;
        let is_possible = |tx: &&SignedTx| !tx.is_phantom && !self.failed.contains(&tx.transfer);
        for tx in self.signed.iter().rev().filter(is_possible) {
            if let Some(value) = value(tx).filter(|value| *value > 0 && is_conflict_free(&used, tx))
            {
                used.extend(tx.consumed.clone());
                sum += value;
            }
        }
        sum
    }

    /// Adds up the fees of the chosen transactions.
    pub(crate) fn fees(&self, is_chosen: impl Fn(&SignedTx) -> bool) -> u128 {
        self.sum(|tx| is_chosen(tx).then_some(tx.fee))
    }

    /// Adds up a value of the chosen parts.
    fn sum_parts(
        &self,
        is_chosen: impl Fn(&PaymentPart) -> bool,
        value: impl Fn(&PaymentPart) -> u128,
    ) -> u128 {
        self.sum(|tx| Some(tx.parts.iter().filter(|part| is_chosen(part)).map(&value).sum()))
    }

    /// Returns whether two payments carry out the same order, which may be paid only once.
    ///
    /// Threat model: signers prune an external ID after a week, and the server can then request the
    /// order again under another date. That week is measured by the log's timestamps, but
    /// `asked_at` is the true time. The judge enforces only 6 days, which leaves a day for the
    /// difference.
    pub(crate) fn is_same_order(first: &ApprovedPayment, second: &ApprovedPayment) -> bool {
        let is_remembered = first.order_date == second.order_date
            || first.asked_at.abs_diff(second.asked_at) < 6 * 86_400;
        let is_same_payer = first.account == second.account || first.client == second.client;
        first.transfer == second.transfer
            || (first.order == second.order && is_same_payer && is_remembered)
    }

    /// Counts how many times this part's order was or still could be paid. If the part is a grant,
    /// counts the order's grants instead.
    pub(crate) fn times_paid(&self, part: &PaymentPart) -> u128 {
        let is_same = |other: &PaymentPart| {
            Self::is_same_order(&other.payment, &part.payment) && other.is_grant == part.is_grant
        };
        self.sum_parts(is_same, |other| other.paid.is_some().into())
    }

    fn sum_asset(&self, symbol: &str, is_chosen: impl Fn(&PaymentPart) -> bool) -> u128 {
        let counts = |part: &PaymentPart| part.payment.symbol == symbol && is_chosen(part);
        self.sum_parts(counts, |part| part.paid.unwrap_or(0))
    }

    /// Returns the total that the chosen withdrawals and calls have paid or still could pay. Grants
    /// don't count.
    pub(crate) fn paid(&self, symbol: &str, is_chosen: impl Fn(&ApprovedPayment) -> bool) -> u128 {
        self.sum_asset(symbol, |part| !part.is_grant && is_chosen(&part.payment))
    }

    /// Returns the service fees that the chosen withdrawals have cost or still could cost.
    pub(crate) fn service_fees(
        &self,
        symbol: &str,
        is_chosen: impl Fn(&ApprovedPayment) -> bool,
    ) -> u128 {
        let counts = |part: &PaymentPart| {
            part.is_charged && part.payment.symbol == symbol && is_chosen(&part.payment)
        };
        self.sum_parts(counts, |part| part.payment.service_fee)
    }

    /// Returns every signed attempt at a withdrawal or call.
    pub(crate) fn payments(&self) -> impl Iterator<Item = &PaymentPart> {
        self.signed.iter().flat_map(|tx| &tx.parts).filter(|part| part.is_charged)
    }

    /// Returns the larger of two totals: [`Self::paid`], and the same sum with grants counted in
    /// place of the calls that need them.
    ///
    /// A contract can take its allowance even if the call is never signed. A revocation doesn't
    /// reduce the total, because the contract can take the tokens first.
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

    /// Returns the most that a log can have credited for the chosen deposits. That includes the
    /// orphaned ones, because a compromised server can hide a reorg until the recovery.
    pub(crate) fn deposited(&self, symbol: &str, is_chosen: impl Fn(&TrueDeposit) -> bool) -> u128 {
        let counts = |deposit: &&TrueDeposit| deposit.symbol == symbol && is_chosen(deposit);
        let orphaned = self.orphaned_deposits.iter().map(|(_, deposit)| deposit);
        self.deposits.values().chain(orphaned).filter(counts).map(|deposit| deposit.amount).sum()
    }

    /// Records a transaction that any party can broadcast from now on.
    pub(crate) fn add(&mut self, tx: SignedTx) {
        let is_same = |other: &SignedTx| other.consumed == tx.consumed && !other.is_phantom;
        if !self.signed.iter().any(is_same) {
            self.signed.push(tx);
        }
    }
}
