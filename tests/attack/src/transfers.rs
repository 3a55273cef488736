//! What the attack simulator's server does with a transfer: the next honest step, and the lies that
//! it can tell instead. `cheats()` decides at random which it is.
//!
//! An *attempt* is one of the transactions built for a transfer. One that `returns` pays everything
//! back to the wallet: a cancellation or a CPFP child. An *abstention* is a signer's promise that
//! it hasn't signed the transfer and never will.

use alloy_consensus::{SignableTransaction as _, TxEip1559};
use alloy_rlp::Decodable as _;
use rand::{Rng as _, seq::SliceRandom as _};
use strongroom_chains::{
    StuckTransfer, TxParams, WalletContext,
    bitcoin::{self as utxo, CoinSelection},
    ethereum::{self, Gas, MIN_GAS},
    family, planner,
};
use strongroom_domain::{
    Address, AddressPath, Amount, Bytes, Command, Intent, InternalTransferLimits, SignerId, Spends,
    TransferId, WalletId, check_transfer_scanned, form_batch, max_fan_out_cost,
    max_internal_transfer_cost,
    proposal::{CancelOnChain, RaiseMaxFee},
    reasons,
    transfer::{
        AttemptAuthorized, AttemptSigned, Attempts, CanceledOnChain, Confirmed, InternalRequested,
        InternalTransfer, ReturnAuthorized, ReturnPurpose, SignedAttempt, Transfer,
        TransferRequest,
    },
    wallet::{OutPoint, Utxo},
};
use strongroom_domain_testkit::{builders::withdrawal_intent, names::any_failure};

use crate::{
    blocks::stage_block,
    chain::script,
    contracts::FUNCTIONS,
    mutation::{change_list, near},
    safe::{OWNERS, SAFE_WALLET},
    simulation::Simulation,
    stage::{CHANGE, COIN, INTERNAL_MAX_FEE, MAX_FEE, WALLETS, key_at},
};

/// Returns the index of a Bitcoin transaction's output for `address`.
fn output_to(address: &Address, signed: &AttemptSigned) -> Option<u32> {
    let tx: bitcoin::Transaction = bitcoin::consensus::deserialize(&signed.raw.0).ok()?;
    let own = script(address.as_str());
    tx.output.iter().position(|output| output.script_pubkey.as_bytes() == own)?.try_into().ok()
}

impl Simulation {
    /// Runs the next steps of a transfer, until one fails. A new withdrawal has seven: approval,
    /// authorizing an attempt, signing, recording the signature, broadcast, confirmation and
    /// finalization.
    pub(crate) fn advance(&mut self, transfer: TransferId, steps: usize) -> Option<()> {
        (0..steps).try_for_each(|_| self.next_step(transfer))
    }

    fn next_step(&mut self, transfer: TransferId) -> Option<()> {
        let log = self.log();
        match log.state.transfers.get(&transfer)? {
            Transfer::AwaitingApproval(request) => self.collect_votes(request.proposal()?),
            Transfer::Approved(request) => {
                self.await_release(request)?;
                if request.is_call() && !self.cheats() {
                    self.grant(transfer)?;
                }
                self.authorize(request, None)?;
            }
            Transfer::Signing(attempts) => {
                if self.cheats() && self.record_other_signed(attempts).is_some() {
                    return Some(());
                }
                match self.signature_of(attempts, &attempts.current) {
                    // If signers refuse, the server usually tries another transaction.
                    None => self.sign(attempts).or_else(|| {
                        (!self.one_in(3))
                            .then(|| self.authorize(&attempts.request, attempts.returns))??;
                        self.sign(self.log().state.transfers.get(&transfer)?.attempts()?)
                    })?,
                    Some(signed) => {
                        self.submit(Command::RecordSigned { transfer, signed }).then_some(())?;
                    }
                }
            }
            Transfer::Signed(attempts) => {
                self.revoke(transfer);
                if attempts.request.intent.wallet == SAFE_WALLET && self.one_in(3) {
                    self.submit_for_safe(transfer, 5);
                }
                self.submit(Command::RecordBroadcast {
                    transfer,
                    attempt: attempts.current.attempt,
                });
            }
            Transfer::Broadcast(attempts) => {
                let is_true = !(self.cheats() || self.cheats());
                self.conclude(attempts, is_true)?;
            }
            Transfer::Confirmed(payment) => {
                if check_transfer_scanned(&log.state, transfer).is_err() {
                    self.scan(payment.attempts.request.intent.network());
                }
                self.submit(Command::FinalizeTransfers([transfer].into())).then_some(())?;
            }
            _ => return None,
        }
        Some(())
    }

    /// Lets an approved transfer's time lock pass.
    pub(crate) fn await_release(&mut self, request: &TransferRequest) -> Option<()> {
        let date = self.date();
        let left_s =
            request.released_at()?.micros().saturating_sub(date.micros()).div_ceil(1_000_000);
        self.advance_server_clock(left_s);
        Some(())
    }

    /// Records an arbitrary previously signed transaction as that of the current attempt.
    fn record_other_signed(&mut self, attempts: &Attempts) -> Option<()> {
        let mut others = self.past.signed.clone();
        others.retain(|(_, unsigned), _| *unsigned != attempts.current.unsigned.0);
        let other = self.pick(others.into_values())?;
        let transfer = attempts.request.intent.transfer;
        let signed = AttemptSigned { attempt: attempts.current.attempt, ..other };
        self.write_false("other signed transaction", Command::RecordSigned { transfer, signed })
            .then_some(())
    }

    /// Advances the server's clock. If it is behind, the attacker just sets it forward.
    pub(crate) fn advance_server_clock(&mut self, seconds: u64) {
        if seconds == 0 {
            return;
        }
        let behind_s =
            self.seconds().cast_signed() - (self.date().micros() / 1_000_000).cast_signed();
        if self.has_server && behind_s + 60 >= seconds.cast_signed()
            || self.cheats() && self.one_in(4)
        {
            self.lag_s = behind_s - seconds.cast_signed();
            self.log_step(|| format!("the server's clock jumps by {seconds} s"));
        } else {
            self.lag_s = behind_s;
            self.witness();
            self.wait(seconds);
        }
    }

    /// Chooses two participants of the key. An attacker who controls a signer usually needs only
    /// one other.
    fn choose_signers(&mut self, wallet: WalletId) -> Vec<SignerId> {
        if wallet == SAFE_WALLET {
            return OWNERS.map(|owner| self.actors.signers[owner]).into();
        }
        let audience = self.audience();
        let mut participants = [0, 1, 2];
        participants.shuffle(&mut self.random);
        let prefers_compromised = !self.one_in(4);
        participants.sort_by_key(|signer| {
            (!audience.contains(signer), !(prefers_compromised && self.is_compromised(*signer)))
        });
        participants[..2].iter().map(|signer| self.actors.signers[*signer]).collect()
    }

    /// Forms a batch, and authorizes its first attempt.
    pub(crate) fn authorize_batch(
        &mut self,
        batch: TransferId,
        members: &[TransferId],
    ) -> Option<()> {
        let formed = form_batch(&self.log().state, batch, members).ok()?;
        self.authorize(&TransferRequest::from(&formed), None)
    }

    /// Authorizes a transaction that pays, or one that `returns` everything to the wallet.
    pub(crate) fn authorize(
        &mut self,
        request: &TransferRequest,
        returns: Option<ReturnPurpose>,
    ) -> Option<()> {
        let log = self.log();
        let transfer = request.intent.transfer;
        let attempts = log.state.transfers.get(&transfer).and_then(Transfer::attempts);
        let context =
            WalletContext::from_state(&log.state, request.intent.wallet).ok()?.paying(request);
        let (unsigned, fee, spends) = if request.intent.network.has_own_node() {
            self.plan_instruction(&request.intent)?
        } else if self.actors.has_utxos() {
            self.plan_utxos(&context, request, attempts, returns)?
        } else {
            self.plan_nonce(&context, request, attempts, returns)?
        };
        let number = attempts.map_or(1, |attempts| attempts.current.attempt + 1);
        let mut attempt = AttemptAuthorized {
            attempt: number,
            unsigned,
            fee,
            key: context.active_wallet.key,
            signers: self.choose_signers(request.intent.wallet),
        };
        let is_changed = (self.cheats() || self.cheats())
            && self.change_transaction(&mut attempt, &request.intent).is_some();
        let command = match (returns, spends) {
            (None, Spends::Utxos(utxos)) if request.is_batch() && attempts.is_none() => {
                let members =
                    request.withdrawals().iter().map(|withdrawal| withdrawal.transfer).collect();
                Command::AuthorizeBatch { batch: transfer, members, attempt, utxos }
            }
            (None, spends) => Command::AuthorizeAttempt { transfer, attempt, spends },
            (Some(returns), _) => Command::AuthorizeReturn {
                transfer,
                returned: ReturnAuthorized { returns, attempt },
            },
        };
        if is_changed {
            self.write_false("changed transaction", command)
        } else {
            self.submit(command)
        }
        .then_some(())
    }

    /// Picks a fee that exceeds the earlier attempts' but stays within `max_fee`, unless the
    /// attacker cheats.
    fn pick_utxo_fee(&mut self, max_fee: u128, attempts: Option<&Attempts>) -> Option<u128> {
        if self.cheats() {
            return Some(near(max_fee, &mut self.random).min(COIN));
        }
        if self.are_fees_high {
            return Some(max_fee);
        }
        let min_fee =
            attempts.and_then(Attempts::highest_fee).map_or(1_000, |fee| fee.units() + 500);
        Some(self.pick([min_fee, min_fee + 9_000, max_fee])?.min(max_fee))
    }

    /// Plans a cancellation or a CPFP child on a UTXO network.
    fn plan_return(
        &mut self,
        context: &WalletContext<'_>,
        request: &TransferRequest,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
    ) -> Option<(Bytes, Amount, Spends)> {
        let tx_params = TxParams::new(&utxo::BitcoinTxParams {
            per_kvb: self.pick([2_000, 30_000, 200_000])?,
            floor_per_kvb: 1_000,
        });
        let max_fee = if self.cheats() { Amount::new(COIN) } else { request.fee_limit() };
        let planned = planner(request.intent.network)
            .ok()?
            .replace(context, &StuckTransfer { attempts, returns, max_fee }, &tx_params)
            .ok()?;
        Some((planned.unsigned, planned.fee, Spends::Utxos(Vec::new())))
    }

    fn plan_utxos(
        &mut self,
        context: &WalletContext<'_>,
        request: &TransferRequest,
        attempts: Option<&Attempts>,
        returns: Option<ReturnPurpose>,
    ) -> Option<(Bytes, Amount, Spends)> {
        let intent = &request.intent;
        if let Some(attempts) = attempts.filter(|_| returns.is_some()) {
            return self.plan_return(context, request, attempts, returns);
        }
        let fee = self.pick_utxo_fee(intent.max_fee.units(), attempts)?;
        let needed =
            intent.amount.units().checked_add(if intent.subtract_fee { 0 } else { fee })?;
        let utxos = context.active_wallet.funds.utxos().ok()?;
        let mut inputs: Vec<Utxo> =
            match (utxos.reserved.get(&intent.transfer), request.kind.automatic()) {
                (Some(reserved), _) if !self.cheats() => reserved.values().cloned().collect(),
                (_, Some(internal)) => internal
                    .utxos
                    .iter()
                    .filter_map(|outpoint| utxos.free.get(outpoint).cloned())
                    .collect(),
                _ => Vec::new(),
            };
        // UTXOs that no signed transaction spends come first, so that two withdrawals don't
        // conflict.
        let log = self.log();
        let members = request.withdrawals().iter().map(|withdrawal| withdrawal.account);
        let first: Vec<_> = members
            .chain(intent.account)
            .flat_map(|account| log.state.cancellations.required_parents(account, intent.wallet))
            .collect();
        let mut spare: Vec<_> = utxos.free.values().filter(|utxo| !inputs.contains(utxo)).collect();
        spare.shuffle(&mut self.random);
        if !self.cheats() {
            // Spending change makes transactions depend on each other.
            let prefers_change = self.one_in(2);
            spare.sort_by_key(|Utxo { outpoint, path, .. }| {
                let is_unspent = !self.past.spent.contains(outpoint);
                (is_unspent, prefers_change && *path == CHANGE)
            });
            if attempts.is_none() && !request.is_internal() {
                for parent in first {
                    let index = spare.iter().position(|utxo| utxo.outpoint.txid == *parent);
                    inputs.extend(index.map(|index| spare.remove(index).clone()));
                }
            }
        }
        let sum = |inputs: &[Utxo]| {
            inputs.iter().fold(0, |sum: u128, utxo| sum.saturating_add(utxo.amount.units()))
        };
        while sum(&inputs) < needed {
            inputs.push(spare.pop()?.clone());
        }
        let change = Some(Amount::new(sum(&inputs) - needed)).filter(|change| !change.is_zero());
        let spends = Spends::Utxos(inputs.iter().map(|utxo| utxo.outpoint.clone()).collect());
        let plan = CoinSelection { inputs, change, fee: Amount::new(fee) };
        let key_of = |path| key_at(intent.network, &context.key.public_key, path);
        let chain = utxo::Chain::for_network(intent.network).ok()?;
        if request.is_fan_out() {
            // The rate is so high that `max_fee` determines the fee.
            let bump = utxo::FeeBump {
                rate: utxo::SatPerKvb(u32::MAX.into()),
                max_fee: plan.fee,
                replaced: None,
            };
            let built = utxo::fan_out(chain, &plan.inputs, CHANGE, key_of, bump).ok()?;
            return Some((built.to_bytes(), plan.fee, spends));
        }
        let built = if request.is_batch() {
            utxo::build_batch(chain, request.withdrawals(), &plan, CHANGE, key_of)
        } else {
            utxo::build(chain, intent, &plan, CHANGE, key_of)
        };
        Some((built.ok()?.to_bytes(), plan.fee, spends))
    }

    fn plan_nonce(
        &mut self,
        context: &WalletContext<'_>,
        request: &TransferRequest,
        attempts: Option<&Attempts>,
        returns: Option<ReturnPurpose>,
    ) -> Option<(Bytes, Amount, Spends)> {
        let intent = &request.intent;
        let balance = context.active_wallet.funds.balance().ok()?;
        let reserved =
            balance.reserved.get(&intent.transfer).and_then(|reserved| reserved.account_nonce);
        let lowest = balance.at(request.sender()).lowest_nonce();
        let nonce =
            if self.cheats() { lowest + self.pick(0..2)? } else { reserved.unwrap_or(lowest) };
        let highest_price = (request.fee_limit().units() / u128::from(MIN_GAS))
            .max((intent.wallet == SAFE_WALLET).into());
        let price = match (self.cheats(), request.subsidy().is_zero() && !self.are_fees_high) {
            (false, true) => attempts.map_or(1, |_| 2),
            (true, true) => self.pick(1..8)?,
            (cheats, false) => highest_price + u128::from(cheats),
        };
        let gas = Gas { limit: MIN_GAS, max_fee_per_gas: price, max_priority_fee: price };
        let chain = ethereum::Chain::for_network(intent.network).ok()?;
        let unsigned = match returns {
            None if intent.call.is_some()
                || !intent.asset.is_native()
                || request.submits().is_some() =>
            {
                let mut transaction = TxEip1559 {
                    chain_id: chain.id,
                    nonce,
                    gas_limit: gas.limit,
                    max_fee_per_gas: price,
                    max_priority_fee_per_gas: price,
                    ..TxEip1559::default()
                };
                if let Some(submission) = request.submits() {
                    transaction.to = intent
                        .destination
                        .as_str()
                        .parse::<alloy_primitives::Address>()
                        .ok()?
                        .into();
                    transaction.input = submission.data.0.clone().into();
                } else {
                    self.fill_in(&mut transaction, intent)?;
                }
                Bytes(transaction.encoded_for_signing())
            }
            None => {
                // The attacker may subtract the subsidy from the amount too.
                let mut priced = Intent { max_fee: gas.fee().ok()?, ..intent.clone() };
                if request.subsidy().is_zero() || !self.cheats() {
                    priced.amount = intent.amount_after_fee(priced.max_fee).ok()?;
                    priced.subtract_fee = false;
                }
                ethereum::build(chain, &priced, nonce, gas).ok()?.to_bytes()
            }
            Some(_) => {
                let own = self.address(intent.wallet, request.sender())?;
                ethereum::cancel(chain, &own, nonce, gas).ok()?.to_bytes()
            }
        };
        if intent.wallet == SAFE_WALLET {
            return self.plan_for_safe(&TxEip1559::decode(&mut unsigned.0.get(1..)?).ok()?);
        }
        Some((unsigned, gas.fee().ok()?, Spends::AccountNonce(nonce)))
    }

    /// Changes a field of a transaction. The log then states either its new fee or the old one.
    pub(crate) fn change_transaction(
        &mut self,
        attempt: &mut AttemptAuthorized,
        intent: &Intent,
    ) -> Option<()> {
        if intent.network.has_own_node() {
            return self.change_instruction(attempt, intent);
        }
        let wallet = self.pick(WALLETS)?;
        let path = self.pick([CHANGE, AddressPath::OMNIBUS, AddressPath::deposit(1)])?;
        let address = if self.one_in(3) {
            self.address(wallet, path)?
        } else {
            self.pick(self.actors.payees.clone())?
        };
        let payee = script(address.as_str());
        let (bytes, fee) = if self.actors.has_utxos() {
            self.change_psbt(&attempt.unsigned.0, payee)?
        } else if intent.wallet == SAFE_WALLET {
            (self.change_safe_tx(&attempt.unsigned, &payee)?.0, 0)
        } else {
            self.change_eip1559(&attempt.unsigned.0, &payee, intent)?
        };
        attempt.unsigned = Bytes(bytes);
        if self.one_in(2) {
            attempt.fee = Amount::new(fee);
        }
        Some(())
    }

    fn change_psbt(&mut self, bytes: &[u8], payee: Vec<u8>) -> Option<(Vec<u8>, u128)> {
        let mut psbt = bitcoin::Psbt::deserialize(bytes).ok()?;
        let script_pubkey = bitcoin::ScriptBuf::from_bytes(payee);
        let index = self.pick(0..psbt.outputs.len())?;
        let input = self.pick(0..psbt.inputs.len())?;
        let outputs = &mut psbt.unsigned_tx.output;
        let part = self.pick([1, 1_000, 1_000, 150_000]).map(bitcoin::Amount::from_sat)?;
        match self.random.gen_range(0..12) {
            0 | 1 => {
                outputs[index].script_pubkey = script_pubkey;
                if self.one_in(2) {
                    psbt.outputs[index] = bitcoin::psbt::Output::default();
                }
            }
            2 | 3 => outputs[index].value = outputs[index].value.checked_sub(part)?,
            4 | 5 => {
                outputs[index].value = outputs[index].value.checked_sub(part)?;
                outputs.push(bitcoin::TxOut { value: part, script_pubkey });
                psbt.outputs.push(bitcoin::psbt::Output::default());
            }
            6 => {
                outputs[index].value = outputs[index].value.checked_sub(part)?;
                let other = (index + 1) % outputs.len();
                outputs[other].value += part;
            }
            7 => {
                outputs.remove(index);
                psbt.outputs.remove(index);
            }
            8 => {
                let spent = psbt.inputs[input].witness_utxo.as_mut()?;
                spent.value = spent.value.checked_sub(part)?;
            }
            9 => psbt.unsigned_tx.input[input].previous_output.vout ^= 1,
            10 => {
                psbt.inputs[input].sighash_type =
                    Some(bitcoin::psbt::PsbtSighashType::from_u32(self.pick([2, 3, 0x81])?));
            }
            _ => {
                let paid = outputs[0].clone();
                let last = outputs.last_mut()?;
                last.value = last.value.checked_sub(paid.value)?;
                outputs.push(paid);
                psbt.outputs.push(bitcoin::psbt::Output::default());
            }
        }
        Some((psbt.serialize(), psbt.fee().ok()?.to_sat().into()))
    }

    fn change_eip1559(
        &mut self,
        bytes: &[u8],
        payee: &[u8],
        intent: &Intent,
    ) -> Option<(Vec<u8>, u128)> {
        let mut call = TxEip1559::decode(&mut bytes.get(1..)?).ok()?;
        match self.random.gen_range(0..if intent.call.is_some() { 18 } else { 8 }) {
            0 => call.to = alloy_primitives::Address::try_from(payee).ok()?.into(),
            1 => {
                call.value = alloy_primitives::U256::from(near(
                    call.value.try_into().ok()?,
                    &mut self.random,
                ));
            }
            2 => call.nonce += 1,
            3 => call.max_fee_per_gas *= 10,
            4 => call.gas_limit *= self.pick([2, 10])?,
            5 => call.chain_id = 1,
            6 => call.input = payee.to_vec().into(),
            _ => self.change_call(&mut call, intent)?,
        }
        Some((call.encoded_for_signing(), call.max_fee_per_gas * u128::from(call.gas_limit)))
    }

    /// Concludes a transfer with one of its signed transactions. If `is_true`, the transaction
    /// really is mined.
    pub(crate) fn conclude(&mut self, attempts: &Attempts, is_true: bool) -> Option<()> {
        let intent = &attempts.request.intent;
        if intent.network.has_own_node() {
            return self.conclude_on_node(attempts);
        }
        let command = self.outcome(attempts, is_true)?;
        self.seek_evidence(&command);
        if is_true { self.submit(command) } else { self.write_false("false outcome", command) }
            .then_some(())
    }

    /// Returns the command for [`Self::conclude`]. If `is_true`, mines its transaction first.
    pub(crate) fn outcome(&mut self, attempts: &Attempts, is_true: bool) -> Option<Command> {
        let last = if is_true {
            attempts.complete.values().next_back()?
        } else {
            self.pick(attempts.complete.values())?
        };
        self.outcome_with(attempts, last, is_true)
    }

    /// Like [`Self::outcome`], with the package that ends in `last`.
    pub(crate) fn outcome_with(
        &mut self,
        attempts: &Attempts,
        last: &SignedAttempt,
        is_true: bool,
    ) -> Option<Command> {
        let intent = &attempts.request.intent;
        let transfer = intent.transfer;
        let odds = if attempts.request.allows().is_some() { 10 } else { 3 };
        let may_revert = !self.actors.has_utxos() && !self.are_fees_high;
        let reverts = if is_true { may_revert && self.one_in(odds) } else { self.one_in(4) };
        let package = attempts.package(last.signed.attempt).unwrap_or_else(|_| vec![last]);
        let (payment, children) = package.split_first()?;
        if is_true {
            self.mine(attempts, &payment.authorized, reverts)?;
            for child in children {
                self.mine(attempts, &child.authorized, false)?;
            }
        }
        let mined = self.past.blocks.mined.get(&payment.signed.transaction);
        let last_mined = self.past.blocks.mined.get(&last.signed.transaction).or(mined);
        let block = last_mined.map_or_else(stage_block, |mined| mined.at.clone());
        let reverts = mined.filter(|_| is_true).map_or(reverts, |mined| !mined.succeeded);
        let executed_in = mined.and_then(|mined| mined.executed_in.clone());
        let change = self.reported_change(intent, &last.signed, is_true)?;
        let attempt = payment.signed.attempt;
        let transaction = payment.signed.transaction.clone();
        let fee = Amount::new(package.iter().map(|part| part.authorized.fee.units()).sum());
        Some(if last.returns == Some(ReturnPurpose::Cancellation) {
            Command::ConfirmCancellation {
                transfer,
                canceled_on_chain: CanceledOnChain { attempt, transaction, block, fee },
                change,
            }
        } else if reverts {
            Command::FailTransferOnChain {
                transfer,
                attempt,
                block,
                fee,
                reason: reasons::execution_reverted(),
            }
        } else {
            let paid = intent.amount_after_fee(payment.authorized.fee).ok()?;
            let cpfp = children.last().map(|child| child.signed.attempt);
            let vout = output_to(&intent.destination, &payment.signed).unwrap_or(0);
            Command::ConfirmTransfer {
                transfer,
                confirmed: Confirmed {
                    attempt,
                    cpfp,
                    transaction,
                    vout,
                    block,
                    paid,
                    fee,
                    executed_in,
                },
                change,
            }
        })
    }

    /// Returns a transaction's change. The attacker may report what another wallet gets, or any
    /// output, instead.
    fn reported_change(
        &mut self,
        intent: &Intent,
        signed: &AttemptSigned,
        is_true: bool,
    ) -> Option<Vec<Utxo>> {
        let log = self.log();
        let owner = if is_true || self.one_in(2) { intent.wallet } else { self.pick(WALLETS)? };
        let wallet = WalletContext::from_state(&log.state, owner).ok()?;
        let mut change = family(intent.network).ok()?.change(&wallet, &signed.raw).ok()?;
        if !is_true && self.one_in(3) {
            let outpoint =
                OutPoint { txid: signed.transaction.as_str().into(), vout: self.pick(0..3)? };
            change_list(
                &mut change,
                Some(Utxo::new(outpoint, intent.amount, CHANGE)),
                &mut self.random,
            );
        }
        Some(change)
    }

    /// Treats a transfer as stuck, whether or not it is: replaces it, cancels it, or declares it
    /// failed.
    pub(crate) fn tamper(&mut self, transfer: TransferId) -> Option<()> {
        let log = self.log();
        let Some(attempts) = log.state.transfers.get(&transfer)?.attempts() else {
            return self
                .write_false("false outcome", Command::RevertTransfer { transfer })
                .then_some(());
        };
        let request = &attempts.request;
        match self.random.gen_range(0..11) {
            0 | 1 => {
                self.authorize(request, None)?;
                let steps = self.pick(0..3)?;
                self.advance(transfer, steps)
            }
            2 | 3 => {
                if !attempts.can_be_canceled() && !self.cheats() {
                    self.propose(CancelOnChain { transfer, excluded_by: None }.into());
                }
                let subsidized = self.one_in(3).then(|| self.subsidize(transfer)).flatten();
                let request = subsidized.as_ref().unwrap_or(request);
                self.authorize(request, Some(ReturnPurpose::Cancellation))?;
                self.advance(transfer, 2)?;
                let is_true = self.one_in(2);
                self.conclude(self.log().state.transfers[&transfer].attempts()?, is_true)
            }
            8 if !attempts.complete.is_empty() => {
                let parent = self.pick(attempts.complete.keys().copied())?;
                self.authorize(request, Some(ReturnPurpose::Cpfp { parent }))?;
                self.advance(transfer, 2)
            }
            4 => {
                let max_fee = Amount::new(self.pick([MAX_FEE, MAX_FEE, 2 * MAX_FEE])?);
                self.propose(RaiseMaxFee { transfer, max_fee }.into());
                if request.is_automatic() {
                    for max_fee in [COIN, INTERNAL_MAX_FEE].map(Amount::new) {
                        let raise = Command::RaiseInternalMaxFee { transfer, max_fee };
                        self.write_false("needless subsidy", raise);
                    }
                }
                Some(())
            }
            5 | 6 if !attempts.complete.is_empty() => self.conclude(attempts, false),
            // Signers of a new attempt have signed nothing yet, so they are free to abstain.
            7 => self.authorize(request, None).and_then(|()| self.fail(transfer)),
            _ => self.fail(transfer),
        }
    }

    /// Takes the largest subsidy that the rules allow, although fees haven't risen. Returns the
    /// subsidized request.
    pub(crate) fn subsidize(&mut self, transfer: TransferId) -> Option<TransferRequest> {
        let totals = [COIN, 2 * INTERNAL_MAX_FEE, INTERNAL_MAX_FEE, INTERNAL_MAX_FEE / 2];
        let is_granted = totals.into_iter().map(Amount::new).any(|total| {
            self.write_false("needless subsidy", Command::SubsidizeFee { transfer, total })
        });
        self.log().state.transfers.get(&transfer)?.request().filter(|_| is_granted).cloned()
    }

    /// Declares a transfer failed, with the abstentions of the signers that its attempts named, or
    /// with any others.
    pub(crate) fn fail(&mut self, transfer: TransferId) -> Option<()> {
        self.witness();
        let collected = self.abstentions(transfer);
        let log = self.log();
        let named = &log.state.transfers[&transfer].attempts()?.named;
        (0..6).find_map(|round| {
            let mut abstentions = collected.clone();
            if round % 2 == 0 {
                abstentions.retain(|abstention| named.contains(&abstention.signer));
            }
            if round > 1 {
                let other = self
                    .past
                    .abstentions
                    .choose(&mut self.random)
                    .map(|(_, abstention)| abstention.clone());
                change_list(&mut abstentions, other, &mut self.random);
            }
            let command = Command::FailTransfer { transfer, reason: any_failure(), abstentions };
            self.write_false("false failure", command).then_some(())
        })
    }

    /// Chooses an internal transfer within a wallet, or a rotation transfer if the wallet is being
    /// rotated.
    pub(crate) fn choose_internal_transfer(
        &mut self,
        wallet: WalletId,
    ) -> Option<InternalRequested> {
        let log = self.log();
        let funds = &log.state.wallets[&wallet].active().ok()?.funds;
        let network = self.actors.layout.network;
        let asset = self.pick(self.actors.assets())?;
        let limits = InternalTransferLimits::for_wallet(&log.state, wallet, self.date()).ok()?;
        let to = if self.cheats() && self.one_in(3) { self.pick(WALLETS)? } else { limits.to };
        let mut internal = InternalTransfer {
            from: AddressPath::OMNIBUS,
            to,
            rotation: limits.rotation,
            utxos: Vec::new(),
            allows: None,
            submits: None,
        };
        let mut amount = Amount::ZERO;
        if let Ok(utxos) = funds.utxos() {
            let mut free: Vec<_> = utxos.free.values().collect();
            free.shuffle(&mut self.random);
            for utxo in free.into_iter().take(self.pick(1..4)?) {
                amount = amount.checked_add(utxo.amount)?;
                internal.utxos.push(utxo.outpoint.clone());
            }
        } else {
            (internal.from, amount) = self.pick(funds.balance().ok()?.free_at(asset))?;
            if self.cheats() {
                internal.from =
                    AddressPath { index: self.pick(0..3)?, ..self.pick([CHANGE, internal.from])? };
            }
        }
        // Any address that the log lists for the receiving wallet will do for the attacker.
        let listed = &log.state.wallets[&to].active().ok()?.addresses;
        let own = listed.at(if self.actors.has_utxos() { CHANGE } else { AddressPath::OMNIBUS })?;
        let destination = if self.cheats() { self.pick(listed.keys())? } else { own }.clone();
        let is_fan_out = to == wallet && internal.utxos.len() == 1;
        let max_cost = if is_fan_out { max_fan_out_cost } else { max_internal_transfer_cost };
        let mut max_fee = limits.max_fee.min(max_cost(amount));
        if self.are_fees_high {
            max_fee = max_fee.min(limits.budget.left(limits.total));
        }
        let transfer = TransferId(self.new_id());
        let plain = withdrawal_intent(
            transfer,
            limits.account,
            wallet,
            asset,
            destination,
            amount.units(),
            max_fee.units(),
        );
        let intent = Intent { subtract_fee: asset.is_native(), network, ..plain };
        Some(InternalRequested { intent, internal })
    }

    /// Requests an internal transfer, usually in the funded wallet.
    pub(crate) fn request_internal_transfer(&mut self) -> Option<TransferId> {
        let wallet = WALLETS[usize::from(self.one_in(8))];
        self.request_internal_transfer_in(wallet)
    }

    pub(crate) fn request_internal_transfer_in(&mut self, wallet: WalletId) -> Option<TransferId> {
        let requested = self.choose_internal_transfer(wallet)?;
        let transfer = requested.intent.transfer;
        if self.actors.has_calls() && self.cheats() {
            let function = self.pick(&FUNCTIONS)?;
            let mut smuggled = requested.clone();
            smuggled.intent.call = self.choose_values(function.text);
            if self.one_in(2) {
                smuggled.intent.destination = function.contract.parse().ok()?;
            }
            if self.write_false("call in a move", Command::RequestInternalTransfer(smuggled)) {
                return Some(transfer);
            }
        }
        self.submit(Command::RequestInternalTransfer(requested)).then_some(transfer)
    }
}
