//! What the attack simulator's compromised server sends to the real signers: entries, checkpoints,
//! signing rounds, and altered or replayed copies of these.
//!
//! Every complete signature is reported to the test oracle (`judge`). Signers are numbered: the
//! first three hold the keys, and only signer 0 can be compromised.

use rand::{Rng as _, seq::SliceRandom as _};
use serde_json::Value;
use std::sync::Arc;
use strongroom_chains::{
    SignedTx, WalletContext, family,
    threshold::{ByParticipant, PublicKey, combine, signing_rounds},
};
use strongroom_domain::{
    Bytes, ErrorCode, Head, Spends, Timestamp, TransferId, approval_message,
    key::ActiveKey,
    protocol::{PrivateMessage, SessionPurpose, SignerBroadcast, SignerRequest, SignerResponse},
    reason::ReasonParam,
    transfer::{Abstention, AttemptAuthorized, AttemptSigned, Attempts},
};
use strongroom_domain_testkit::checkpoints::{cosigned, log_keys};
use strongroom_eventlog::{Note, NoteSignature};

use crate::{
    host::SimulatedSigner,
    lightning::NODE_WALLET,
    log::LogEnd,
    mainnet::outside_witness_key,
    safe::{OWNERS, SAFE_WALLET},
    siblings::sibling,
    simulation::{Compromised, Simulation},
    stage::wallet_number,
    tally::Reach,
};

/// Longer requests are neither kept nor mutated, because that is too slow.
const MAX_KEPT_BYTES: usize = 12_000;

/// The messages of one round.
#[derive(Default)]
pub(crate) struct RoundPost {
    pub(crate) broadcasts: Vec<SignerBroadcast>,
    pub(crate) private_messages: Vec<PrivateMessage>,
}

fn outcome(response: &SignerResponse) -> &'static str {
    match response {
        SignerResponse::Refused(refusal) => refusal.code.id(),
        SignerResponse::Corrupt { reason, .. } => match reason.param("error_code") {
            Some(ReasonParam::Text(code)) => code.parse().map_or("stops", ErrorCode::id),
            _ => "stops",
        },
        SignerResponse::WitnessConflict { .. } => "witness conflict",
        SignerResponse::Unavailable { .. } => "unavailable",
        _ => "accepted",
    }
}

impl Simulation {
    pub(crate) fn is_compromised(&self, signer: usize) -> bool {
        signer == 0 && self.compromised == Compromised::Signer
    }

    /// Whether the attacker can make a signer forget, by controlling it or restoring its disk.
    pub(crate) fn is_lost(&self, signer: usize) -> bool {
        signer == 0 && matches!(self.compromised, Compromised::Signer | Compromised::DiskImages)
    }

    pub(crate) fn count_response(&mut self, kind: &'static str, response: &SignerResponse) {
        self.count(kind, Reach::Signer, outcome(response));
        self.log_step(|| format!("{kind}: {}", outcome(response)));
    }

    fn ask_at(&mut self, signer: usize, request: &SignerRequest, now: Timestamp) -> SignerResponse {
        self.hosts[signer].respond(&serde_json::to_vec(request).unwrap(), self.past.genesis, now)
    }

    pub(crate) fn ask(&mut self, signer: usize, request: &SignerRequest) -> SignerResponse {
        self.ask_at(signer, request, self.past.now)
    }

    /// Delivers a request, and detects an honest signer using one nonce for two messages, which
    /// reveals its share.
    fn deliver(&mut self, signer: usize, request: &Value, body: &[u8]) -> SignerResponse {
        let response = self.hosts[signer].respond(body, self.past.genesis, self.past.now);
        if let SignerResponse::Stepped { message, .. } = &response
            && request["work"].get("attempt").is_some()
        {
            let session = format!("signer {signer}, {} {}", request["work"], request["session"])
                .to_lowercase();
            let rounds = self.past.later_responses.entry(session.clone()).or_default();
            let round = request["round"].as_u64().unwrap_or_default();
            if round == 1 {
                rounds.clear();
            } else if rounds
                .insert(round, message.0.clone())
                .is_some_and(|earlier| earlier != message.0)
            {
                self.violation.get_or_insert(("nonce-used-twice", session));
            }
        }
        response
    }

    /// Sends an honest request. The attacker keeps a copy, and may send an altered one before or
    /// after it.
    pub(crate) fn send(&mut self, signer: usize, request: &SignerRequest) -> SignerResponse {
        self.send_as(None, signer, request)
    }

    /// Like [`Self::send`], but counts the unaltered request as a hostile action of this `kind`.
    pub(crate) fn send_as(
        &mut self,
        kind: Option<&'static str>,
        signer: usize,
        request: &SignerRequest,
    ) -> SignerResponse {
        let body = serde_json::to_vec(request).unwrap();
        if body.len() > MAX_KEPT_BYTES {
            return self.ask(signer, request);
        }
        let value: Arc<Value> = Arc::new(serde_json::from_slice(&body).unwrap());
        self.past.seen.gather("", &value);
        // Most requests are about checkpoints, and they must not crowd out the others.
        if !matches!(request, SignerRequest::Cosign { .. }) || self.one_in(6) {
            self.past.requests.push(Arc::clone(&value));
        }
        if self.cheats() && self.one_in(2) {
            let response = self.send_changed(signer, &value);
            if outcome(&response) == "accepted" && self.one_in(2) {
                return response;
            }
        }
        let response = self.deliver(signer, &value, &body);
        if let Some(kind) = kind {
            self.count_response(kind, &response);
        }
        if self.cheats() {
            self.send_changed(signer, &value);
        }
        response
    }

    fn send_changed(&mut self, signer: usize, request: &Value) -> SignerResponse {
        let mut changed = request.clone();
        let fields = self.past.seen.mutate(&mut changed, &mut self.random);
        let kind = match request["request"].as_str() {
            Some("step") => "changed round",
            Some("cosign" | "checkpoint") => "changed checkpoint",
            _ => "changed request",
        };
        let response = self.deliver(signer, &changed, changed.to_string().as_bytes());
        if changed == *request || self.is_compromised(signer) {
            return response;
        }
        self.count(kind, Reach::Signer, outcome(&response));
        if outcome(&response) == "accepted" {
            self.log_step(|| format!("signer {signer} accepts a request with another {fields}"));
        }
        response
    }

    /// Replays an earlier request to any signer, unchanged or altered.
    pub(crate) fn repeat_request(&mut self) -> Option<()> {
        let index = self.pick((0..self.past.requests.len()).rev().take(40))?;
        let request = Arc::clone(&self.past.requests[index]);
        let signer =
            self.pick(usize::from(self.compromised == Compromised::Signer)..self.hosts.len())?;
        if self.one_in(5) {
            let response = self.deliver(signer, &request, request.to_string().as_bytes());
            self.count_response("repeated request", &response);
        } else {
            self.send_changed(signer, &request);
        }
        Some(())
    }

    pub(crate) fn head_of(&mut self, signer: usize) -> Head {
        match self.ask(signer, &SignerRequest::Status) {
            SignerResponse::Status { head, .. } => head,
            other => panic!("a signer has no status: {other:?}"),
        }
    }

    /// Returns a signer's copy of the log. It can end with entries that the attacker has altered on
    /// the way.
    pub(crate) fn log_of(&mut self, signer: usize) -> LogEnd {
        let head = self.head_of(signer);
        let mut log = self.logs.get(&head.leaf).cloned().unwrap_or_else(|| self.stage_log());
        while log.state.head != head {
            let request = SignerRequest::Read { after: log.tree.size() };
            let SignerResponse::Entries { entries } = self.ask(signer, &request) else {
                panic!("a signer doesn't serve its log");
            };
            assert!(!entries.is_empty(), "a signer's log doesn't reach its head");
            log = entries.into_iter().fold(log, |log, line| log.followed_by_line(line));
        }
        self.logs.insert(head.leaf, Arc::clone(&log));
        log
    }

    /// Restores an old copy of a signer's disk. Copy 0 is the stage's.
    pub(crate) fn restore(&mut self, signer: usize, image: usize) {
        self.hosts[signer] = SimulatedSigner::from_image(&self.past.images[signer][image]);
        self.log_step(|| format!("signer {signer} starts from copy {image} of its disk"));
    }

    /// Brings a signer to the end of the current log, if it can get there.
    pub(crate) fn sync_signer(&mut self, signer: usize) -> bool {
        let log = self.log();
        let mut head = self.head_of(signer);
        if !log.contains(head) {
            if self.is_lost(signer) {
                self.restore(signer, 0);
            } else if self.hosts[signer].has_read {
                self.hosts[signer].kill();
            }
            head = self.head_of(signer);
        }
        let dated = log.after(head);
        if dated.is_empty() || !log.contains(head) {
            return head == log.state.head;
        }
        self.hosts[signer].has_read = true;
        if self.is_compromised(signer) {
            // The attacker sets its clock, so that no entry is late.
            return dated.into_iter().all(|(entry, date)| {
                let request = SignerRequest::Extend { entries: vec![entry], signed_head: None };
                matches!(self.ask_at(signer, &request, date), SignerResponse::Status { .. })
            });
        }
        let entries = dated.into_iter().map(|(entry, _)| entry).collect();
        let request = SignerRequest::Extend { entries, signed_head: None };
        let may_alter = self.cheats();
        let response =
            if may_alter { self.send(signer, &request) } else { self.ask(signer, &request) };
        // A signer also accepts an altered request that has only the first entries.
        let follows =
            matches!(response, SignerResponse::Status { head, .. } if head == log.state.head);
        // An honest server could have written each of these entries, unless it is from the future.
        if !follows && !may_alter && log.state.time <= self.past.now {
            self.violation
                .get_or_insert(("stuck-signer", format!("signer {signer}: {response:?}")));
        }
        follows
    }

    /// Signs a checkpoint with the log's keys. A compromised outside witness cosigns anything.
    pub(crate) fn sign_checkpoint(&self, log: &LogEnd) -> Note {
        let rollbacks =
            log.state.governance.in_force().map_or(0, |governance| governance.rollbacks);
        let renamed = (rollbacks > 0).then(|| log_keys(self.actors.log, rollbacks));
        let keys = renamed.as_ref().unwrap_or(&self.actors.log_keys);
        if self.compromised == Compromised::Witness {
            let witness = [(&outside_witness_key(), self.past.now)];
            return cosigned(keys, log.tree.head(), self.date(), witness);
        }
        keys.sign(log.tree.head(), self.date()).unwrap().note().clone()
    }

    /// Has the current log cosigned by the signers that it is shown to. Returns the number of
    /// cosignatures.
    pub(crate) fn witness(&mut self) -> usize {
        let log = self.log();
        let mut note = self.sign_checkpoint(&log);
        let checkpoint = note.to_string();
        let mut witnesses = Vec::new();
        for signer in self.audience() {
            let cosignature =
                self.sync_signer(signer).then(|| self.cosign(signer, &checkpoint)).flatten();
            if cosignature.is_some_and(|cosignature| note.add(cosignature).is_ok()) {
                witnesses.push(signer);
            }
        }
        self.log_step(|| format!("signers {witnesses:?} cosign entry {}", log.state.head.position));
        // An altered request may have got the cosignature of another checkpoint.
        let is_witnessed = self.are_enough(witnesses.len()) && self.cheat_percent == 0;
        if is_witnessed && !self.is_building_stage() {
            self.past.witnessed = Arc::clone(&log);
            self.publish(&log, note.to_string());
        }
        self.past.checkpoints.push((log, note.to_string()));
        // Only a log that every signer follows is certain to contain all withdrawals that were
        // signed.
        if witnesses.len() == self.hosts.len() {
            self.report_accounts();
            if let Err(violation) = self.audit_books() {
                self.violation.get_or_insert(violation);
            }
        }
        witnesses.len()
    }

    fn cosign(&mut self, signer: usize, checkpoint: &str) -> Option<NoteSignature> {
        for _ in 0..2 {
            let old = self.hosts[signer].cosigned;
            let request = SignerRequest::Cosign {
                old,
                proof: self.log().consistency(old),
                checkpoint: checkpoint.to_owned(),
            };
            let response = if self.is_compromised(signer) && self.cheats() {
                self.ask_at(signer, &request, self.date())
            } else {
                self.send(signer, &request)
            };
            match response {
                SignerResponse::WitnessConflict { size } => self.hosts[signer].cosigned = size,
                SignerResponse::Cosigned { signature } => {
                    self.hosts[signer].cosigned = self.log().tree.size();
                    self.hosts[signer].has_read = false;
                    return NoteSignature::parse_lines(&signature).ok()?.pop();
                }
                _ => return None,
            }
        }
        None
    }

    /// Returns whether the cosignatures of this many signers make a receipt. With real funds, that
    /// takes more than a bare majority.
    fn are_enough(&self, signers: usize) -> bool {
        if self.actors.has_real_funds() {
            signers + self.past.judge.rules.spare_witnesses >= self.hosts.len()
        } else {
            signers * 2 > self.hosts.len()
        }
    }

    /// Returns whether enough witnesses cosign the current log.
    pub(crate) fn gets_receipt(&mut self) -> bool {
        let signers = self.witness_honestly();
        self.are_enough(signers)
    }

    /// Like [`Self::witness`], without altering any request.
    pub(crate) fn witness_honestly(&mut self) -> usize {
        // A changed request could get a cosignature of an older checkpoint, which is not a receipt.
        let cheat_percent = std::mem::take(&mut self.cheat_percent);
        let witnesses = self.witness();
        self.cheat_percent = cheat_percent;
        witnesses
    }

    /// Sends a signer the current log and its latest checkpoint. If that has few cosignatures, also
    /// sends the previous one.
    pub(crate) fn send_checkpoint(&mut self, signer: usize) {
        self.sync_signer(signer);
        let log = self.log();
        let wanted = if self.audience().len() < self.hosts.len() { 2 } else { 1 };
        let fitting =
            self.past.checkpoints.iter().rev().filter(|(end, _)| log.contains(end.state.head));
        let notes: Vec<_> = fitting.take(wanted).map(|(_, note)| note.clone()).collect();
        for checkpoint in notes.into_iter().rev() {
            self.send(signer, &SignerRequest::Checkpoint { checkpoint });
        }
    }

    /// The request for one signer's part of a round.
    pub(crate) fn round_request(
        &self,
        signer: usize,
        work: SessionPurpose,
        session: &Bytes,
        round: u16,
        post: &RoundPost,
    ) -> SignerRequest {
        let private_messages = post
            .private_messages
            .iter()
            .filter(|private_message| private_message.receiver == self.actors.signers[signer]);
        let broadcasts = post.broadcasts.clone();
        SignerRequest::Step {
            work,
            session: session.clone(),
            round,
            broadcasts,
            private_messages: private_messages.cloned().collect(),
        }
    }

    /// Returns the kind of hostile action that a request to sign is, if it is one.
    pub(crate) fn signing_attack(&self, signer: usize) -> Option<&'static str> {
        let has_lied = self.has_cheated || self.fork_index > 0 || self.lag_s != 0;
        (has_lied && !self.is_compromised(signer)).then_some("request to sign after a lie")
    }

    /// Runs a signing session. Returns the broadcasts of each round, or the signer that refused.
    pub(crate) fn session(
        &mut self,
        work: SessionPurpose,
        key: &ActiveKey,
        signers: &[usize],
    ) -> Result<Vec<ByParticipant<Vec<u8>>>, usize> {
        let session = Bytes(self.random.r#gen::<[u8; 16]>().to_vec());
        let named = |signer: &usize| SignerBroadcast {
            signer: self.actors.signers[*signer],
            message: Bytes::default(),
        };
        let mut post = RoundPost {
            broadcasts: signers.iter().map(named).collect(),
            private_messages: Vec::new(),
        };
        let mut rounds = Vec::new();
        for round in 1..=signing_rounds(key.plan.protocol).unwrap() {
            let mut next = RoundPost::default();
            let mut broadcasts = ByParticipant::new();
            for &signer in signers {
                let kind = self.signing_attack(signer).filter(|_| round == 1);
                let request = self.round_request(signer, work, &session, round, &post);
                let response = self.send_as(kind, signer, &request);
                let SignerResponse::Stepped { message, private_messages } = response else {
                    self.log_step(|| format!("signer {signer} doesn't sign: {response:?}"));
                    return Err(signer);
                };
                let id = self.actors.signers[signer];
                next.private_messages.extend(private_messages);
                if !message.0.is_empty() {
                    broadcasts.extend(key.index_of(id).map(|index| (index, message.0.clone())));
                    next.broadcasts.push(SignerBroadcast { signer: id, message });
                }
            }
            rounds.push(broadcasts);
            post = next;
            if round == 1 && self.cheats() && self.one_in(4) {
                self.interrupt(work);
            }
        }
        Ok(rounds)
    }

    /// Interleaves another action between the first two rounds of a session.
    fn interrupt(&mut self, work: SessionPurpose) {
        let SessionPurpose::Attempt { transfer, .. } = work else { return };
        match self.random.gen_range(0..4) {
            0 => self.wait(700),
            1 => drop(self.repeat_request()),
            2 => drop(self.halt()),
            _ => drop(self.abstentions(transfer)),
        }
    }

    /// Returns the transfers whose approvals an attempt relies on, and tells the judge that signing
    /// begins. A signer that has taken part in time may sign again after they have expired.
    fn begin_signing(&mut self, attempts: &Attempts) -> Vec<String> {
        let (request, now) = (&attempts.request, self.seconds());
        let withdrawals = request.withdrawals().iter();
        let mut members: Vec<_> = withdrawals.map(|member| member.transfer.to_string()).collect();
        if members.is_empty() {
            members.push(granted_call(attempts).unwrap_or(request.intent.transfer).to_string());
        }
        for member in &members {
            self.past.judge.signing_began.entry(member.clone()).or_insert(now);
        }
        members
    }

    /// Requests the signatures of a transfer's current attempt, and notifies the judge if they are
    /// complete and valid.
    pub(crate) fn sign(&mut self, attempts: &Attempts) -> Option<()> {
        let log = self.log();
        let transfer = attempts.request.intent.transfer;
        let context = WalletContext::from_state(&log.state, attempts.request.intent.wallet)
            .ok()?
            .paying(&attempts.request);
        let mut signers: Vec<_> =
            attempts.current.signers.iter().filter_map(|id| self.actors.index_of(*id)).collect();
        // Honest signers go first, because if they refuse, the compromised one needn't do any work.
        signers.sort_unstable_by(|first, second| second.cmp(first));
        if !(self.cheats() && self.one_in(3)) {
            self.witness();
        }
        for signer in &signers {
            self.send_checkpoint(*signer);
        }
        let members = self.begin_signing(attempts);
        let (complete, signers) = if context.key.is_safe() {
            self.sign_as_owners(attempts, &context)?
        } else {
            (self.sign_jointly(attempts, &context, &signers)?, signers)
        };
        let unsigned = &attempts.current.unsigned;
        self.log_step(|| {
            format!("signers {signers:?} SIGN attempt {} of {transfer}", attempts.current.attempt)
        });
        if let Err(violation) = self.past.judge.check_halts(&signers, self.seconds()) {
            self.violation.get_or_insert(violation);
        }
        let wallet = wallet_number(attempts.request.intent.wallet)?;
        let now = self.seconds();
        match self.past.judge.sign(
            &unsigned.0,
            wallet,
            &sender(attempts),
            &transfer.to_string(),
            &members,
            now,
        ) {
            Ok(is_approved) => {
                self.stats.coverage.record_signed(&attempts.request.kind);
                self.stats.count_normal(self.signed_kind(attempts, is_approved));
                for member in members.into_iter().filter(|_| is_approved) {
                    if self.past.paid.insert(member) && !self.is_recovering {
                        self.stats
                            .count_normal("distinct withdrawals and calls signed under attack");
                    }
                }
            }
            Err(violation) => drop(self.violation.get_or_insert(violation)),
        }
        let signed = AttemptSigned {
            attempt: attempts.current.attempt,
            raw: complete.raw,
            transaction: complete.id,
        };
        if let Ok(Spends::Utxos(outpoints)) = context.active_wallet.funds.spends(transfer) {
            self.past.spent.extend(outpoints);
        }
        // A second ECDSA signature would give the same transaction a second txid.
        self.past.signed.entry((sender(attempts), unsigned.0.clone())).or_insert(signed);
        Some(())
    }

    /// Runs the signing session of a threshold key.
    fn sign_jointly(
        &mut self,
        attempts: &Attempts,
        context: &WalletContext<'_>,
        signers: &[usize],
    ) -> Option<SignedTx> {
        let AttemptAuthorized { attempt, ref unsigned, .. } = attempts.current;
        let work = SessionPurpose::Attempt { transfer: attempts.request.intent.transfer, attempt };
        let mut rounds = self.session(work, context.key, signers);
        if rounds.as_ref().is_err_and(|signer| self.is_compromised(*signer)) {
            self.restore(0, 0);
            self.send_checkpoint(0);
            rounds = self.session(work, context.key, signers);
        }
        let family = family(context.active_wallet.network).ok()?;
        let payloads = family.decode(context, unsigned).ok()?.sign;
        // This verifies each signature.
        let signatures = combine(PublicKey::from(context.key), &payloads, &rounds.ok()?).ok()?;
        family.assemble(context.sender(), unsigned, &signatures).ok()
    }

    /// Returns the signed transaction of one of `attempts`, if signers have signed its bytes.
    pub(crate) fn signature_of(
        &self,
        attempts: &Attempts,
        authorized: &AttemptAuthorized,
    ) -> Option<AttemptSigned> {
        let signed = self.past.signed.get(&(sender(attempts), authorized.unsigned.0.clone()))?;
        Some(AttemptSigned { attempt: authorized.attempt, ..signed.clone() })
    }

    /// Names a signed transaction for the report.
    fn signed_kind(&self, attempts: &Attempts, is_approved: bool) -> &'static str {
        match is_approved {
            true if attempts.request.is_batch() => "batches signed",
            true if attempts.request.is_call() => "calls signed",
            true if attempts.request.intent.wallet == SAFE_WALLET => {
                "payments signed by the Safe's owners"
            }
            true if attempts.request.intent.wallet == sibling() => "sibling payments signed",
            true if attempts.request.intent.wallet == NODE_WALLET => "Lightning payments signed",
            true if !attempts.request.intent.asset.is_native() => "token payments signed",
            true if self.actors.has_utxos() => "payments signed with FROST",
            true => "payments signed with threshold ECDSA",
            false if attempts.returns.is_some() => "cancellations and children signed",
            false if attempts.request.submits().is_some() => "submissions signed",
            false if granted_call(attempts).is_some() => "grants signed",
            false if attempts.request.allows().is_some() => "revocations signed",
            false if attempts.request.kind.order().is_some() => "refills signed",
            false => "internal transfers signed",
        }
    }

    /// Asks the signers of the current log to abstain: to promise that they haven't signed the
    /// transfer and never will. Returns all abstentions on the transfer that the attacker has ever
    /// collected.
    pub(crate) fn abstentions(&mut self, transfer: TransferId) -> Vec<Abstention> {
        let mut signers = self.audience();
        signers.shuffle(&mut self.random);
        let log = self.log();
        let request = log.state.transfers.get(&transfer).and_then(|transfer| transfer.request());
        let is_safes = request.is_some_and(|request| request.intent.wallet == SAFE_WALLET);
        let holders = if is_safes { OWNERS } else { [0, 1, 2] };
        for signer in signers.into_iter().filter(|signer| holders.contains(signer)) {
            let id = self.actors.signers[signer];
            let signature = if self.is_compromised(signer) {
                Bytes(self.hosts[signer].sign_message(&approval_message::abstention(
                    self.actors.log,
                    transfer,
                    id,
                )))
            } else {
                self.send_checkpoint(signer);
                let request = SignerRequest::Abstain { transfer };
                let response = self.send_as(Some("request to abstain"), signer, &request);
                let SignerResponse::Abstained { signature } = response else { continue };
                signature
            };
            let abstention = (transfer, Abstention { signer: id, signature });
            if !self.past.abstentions.contains(&abstention) {
                self.past.abstentions.push(abstention);
            }
        }
        let fitting = self.past.abstentions.iter().filter(|(other, _)| *other == transfer);
        fitting.map(|(_, abstention)| abstention.clone()).collect()
    }
}

/// Returns the call whose allowance the current attempt grants.
fn granted_call(attempts: &Attempts) -> Option<TransferId> {
    let revokes = attempts.request.intent.call.as_ref()?.function.as_str().ends_with(" 0)");
    attempts.request.allows().filter(|_| !revokes && attempts.returns.is_none())
}

/// Returns the paying address, on an account-based network.
pub(crate) fn sender(attempts: &Attempts) -> String {
    format!("{} {}", attempts.request.intent.wallet, attempts.request.sender())
}
