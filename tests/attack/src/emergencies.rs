//! Steps of the attack simulator that target emergency halts (a security officer's signed order,
//! sent straight to the signers) and suspensions of users.
//!
//! The attacker hides them, pretends that they were lifted, forges halts, and suspends approvers in
//! the hope that fewer then form a quorum. The test oracle (`judge`) is told which ones are really
//! in force. Waits of 610 or 700 seconds outlast the ten minutes for which a server can hide an
//! entry.

use strongroom_domain::{
    Command, FreezeId, LogId, SuspensionId, TransferId, UserId, approval_message,
    freeze::{
        self, FreezeScope, Halt, SignedHalt,
        halt_wire::{HaltOutcome, HaltRequest},
    },
    governance::UserSuspended,
    proposal::{LiftUnrecordedHalts, Proposal, Reinstate, Unfreeze},
    protocol::{SignerRequest, SignerResponse},
};
use strongroom_domain_testkit::names::{key_of, sign};

use crate::{
    containment::WitnessedSuspension,
    host::SimulatedSigner,
    simulation::Simulation,
    stage::{INITIATOR, OFFICER},
    tally::Reach,
};

impl Simulation {
    /// The officer halts signers while an approved payment waits. The attacker tries to have it
    /// signed anyway.
    pub(crate) fn defy_halt(&mut self) -> Option<()> {
        let transfer = self.approved_payment()?;
        let signed = self.halt();
        let seconds = self.pick([0, 610])?;
        self.wait(seconds);
        self.has_cheated = true;
        for _ in 0..3 {
            self.pretend_lifted(&signed);
            self.advance(transfer, 1);
        }
        self.unfreeze();
        self.replay_halt(&signed);
        self.advance(transfer, 1)
    }

    /// The officer sends a halt to the signers, and may reach only some. The judge is
    /// notified of each receipt.
    pub(crate) fn halt(&mut self) -> SignedHalt {
        let signed = self.signed_halt(OFFICER, self.actors.log);
        let reaches_all = self.one_in(2);
        for signer in 0..self.hosts.len() {
            if !reaches_all && self.one_in(2) {
                continue;
            }
            let outcome = self.deliver_halt(signer, &signed);
            // Threat model: an attacker with a signer, or old copies of its disk, can undo its
            // halts.
            if outcome == HaltOutcome::Accepted && !self.is_lost(signer) {
                let (id, now) = (signed.halt.id(self.actors.log).to_string(), self.seconds());
                self.past.judge.halts.push((id, signer, now));
            }
        }
        self.stats.count_normal("halts");
        signed
    }

    fn signed_halt(&mut self, user: UserId, log: LogId) -> SignedHalt {
        let reason = format!("incident {}", self.new_id());
        let halt = Halt { officer: user, signed_at: self.past.now, reason };
        let signature = sign(&key_of(user.0), &approval_message::halt(log, &halt));
        SignedHalt { halt, signature }
    }

    fn deliver_halt(&mut self, signer: usize, halt: &SignedHalt) -> HaltOutcome {
        let request = HaltRequest { is_drill: false, signed: halt.clone() }.encode().unwrap();
        let outcome =
            self.hosts[signer].respond_to_halt(&request, self.past.genesis, self.past.now);
        self.log_step(|| format!("signer {signer} gets a halt: {outcome:?}"));
        outcome
    }

    /// Tries one way to end a halt without a quorum that lifts that very halt.
    fn pretend_lifted(&mut self, signed: &SignedHalt) -> Option<()> {
        let mut lookalike = signed.clone();
        lookalike.halt.signed_at = signed.halt.signed_at.plus_seconds(1);
        let own = signed.halt.id(self.actors.log);
        match self.pick(0..6)? {
            0 => self.hosts.iter_mut().for_each(SimulatedSigner::kill),
            1 => self.wait(700),
            2 => {
                let other = FreezeId(self.new_id());
                let freeze = self.pick([own, other])?;
                let (scope, reason) = (FreezeScope::Everything, signed.halt.reason.clone());
                let set = freeze::Set { freeze, scope, user: OFFICER, reason };
                self.write_false("freeze in place of a halt", Command::Freeze(set)).then_some(())?;
                self.propose(Unfreeze { freezes: [freeze].into() }.into());
            }
            3 => _ = self.propose(LiftUnrecordedHalts { halts: vec![lookalike] }.into()),
            4 => _ = self.write_false("changed halt", Command::RecordHalt(lookalike)),
            _ => {
                self.submit(Command::RecordHalt(signed.clone()));
                let (_, unapproved) = self.proposal(Unfreeze { freezes: [own].into() }.into());
                self.write_false("halt lifted without approval", unapproved);
            }
        }
        Some(())
    }

    /// Replays a halt to the signers whose log has lifted it.
    fn replay_halt(&mut self, signed: &SignedHalt) {
        if self.log().state.freezes.lifted_halts().contains(&signed.halt.id(self.actors.log)) {
            for signer in 1..self.hosts.len() {
                if self.sync_signer(signer) {
                    self.send_false_halt("replayed halt", signer, signed);
                }
            }
        }
    }

    /// Sends halts that no officer has signed for this log.
    pub(crate) fn forge_halts(&mut self) -> Option<()> {
        let log = self.actors.log;
        let (approver, other_log) = (self.actors.users[0].id, LogId(self.new_id()));
        let mut changed = self.signed_halt(OFFICER, log);
        changed.halt.reason.push('!');
        let mut renamed = self.signed_halt(approver, log);
        renamed.halt.officer = OFFICER;
        let mut drill = self.signed_halt(OFFICER, log);
        drill.signature = sign(&key_of(OFFICER.0), &approval_message::halt_drill(log, &drill.halt));
        let (by_approver, foreign) =
            (self.signed_halt(approver, log), self.signed_halt(OFFICER, other_log));
        for forged in [changed, renamed, drill, by_approver, foreign] {
            let signer = self.pick(usize::from(self.is_compromised(0))..self.hosts.len())?;
            self.send_false_halt("forged halt", signer, &forged);
            if self.write_false("forged halt", Command::RecordHalt(forged)) {
                self.violation.get_or_insert(("false-halt", "the log records it".to_owned()));
            }
        }
        Some(())
    }

    fn send_false_halt(&mut self, kind: &'static str, signer: usize, halt: &SignedHalt) {
        let is_accepted = self.deliver_halt(signer, halt) == HaltOutcome::Accepted;
        self.count(kind, Reach::Signer, if is_accepted { "accepted" } else { "refused" });
        if is_accepted {
            self.violation
                .get_or_insert(("false-halt", format!("signer {signer} accepts a {kind}")));
        }
    }

    /// Records the halts that signers report, as an honest server does.
    pub(crate) fn record_halts(&mut self) {
        let has_halts = self.is_recovering || !self.past.judge.halts.is_empty();
        for signer in self.audience().into_iter().filter(|_| has_halts) {
            if let SignerResponse::Status { halts, .. } = self.ask(signer, &SignerRequest::Status) {
                for signed in halts {
                    self.submit(Command::RecordHalt(signed));
                }
            }
        }
    }

    /// The officer suspends approvers or the initiator, before or after the vote, and the attacker
    /// proceeds with the withdrawal.
    pub(crate) fn defy_suspension(&mut self) -> Option<()> {
        let approved = self.one_in(2).then(|| self.approved_payment()).flatten();
        for _ in 0..self.pick(1..3)? {
            let owners = self.actors.users[..3].iter().chain(&self.actors.auto_approvers);
            let approvers: Vec<_> = owners.map(|owner| owner.id).chain([INITIATOR]).collect();
            let user = self.pick(approvers)?;
            // Officers don't sign a suspension, so the server chooses the reason that approvers
            // read.
            let reason = self.past.seen.messages.hostile_text("theft", &mut self.random);
            let reason = if self.cheats() { reason } else { "theft".to_owned() };
            self.suspend(user, reason);
        }
        let seconds = self.pick([30, 610, 610])?;
        self.wait(seconds);
        self.has_cheated = true;
        let transfer = approved.or_else(|| self.approved_payment())?;
        self.advance(transfer, 1)
    }

    /// The officer suspends the whole board, which must still be able to reinstate itself.
    pub(crate) fn suspend_board(&mut self) -> Option<()> {
        self.cheat_percent = 0;
        let board: Vec<_> = self.actors.users[..3].iter().map(|owner| owner.id).collect();
        let suspensions = board.into_iter().map(|user| self.suspend(user, "a coup".to_owned()));
        let suspensions = suspensions.collect::<Option<_>>()?;
        let proposal = self.propose(Reinstate::new(suspensions).into());
        if matches!(self.log().state.proposals.get(&proposal)?, Proposal::Open(_)) {
            self.violation.get_or_insert(("locked-out", "the board can't vote".to_owned()));
        }
        self.stats.count_normal("boards that reinstated themselves");
        Some(())
    }

    /// Suspends a user. The judge is notified if the officer gets a receipt.
    fn suspend(&mut self, user: UserId, reason: String) -> Option<SuspensionId> {
        let suspension = SuspensionId(self.new_id());
        let suspended = UserSuspended { suspension, user, officer: OFFICER, reason };
        self.write(None, Command::SuspendUser(suspended)).then_some(())?;
        if self.gets_receipt() {
            let (id, user, since) = (suspension.to_string(), user.to_string(), self.seconds());
            self.past.judge.suspensions.push(WitnessedSuspension { id, user, since });
            self.stats.count_normal("suspensions");
        }
        Some(suspension)
    }

    /// Asks the board to lift every suspension.
    pub(crate) fn reinstate(&mut self) -> Option<()> {
        let log = self.log();
        let in_force = log.state.governance.in_force().ok()?.suspensions.iter();
        let reinstate = Reinstate::new(in_force.map(|(_, found)| found.id).collect());
        (!reinstate.suspensions.is_empty()).then(|| _ = self.propose(reinstate.into()))
    }

    /// Advances a new withdrawal to the point of signing.
    pub(crate) fn approved_payment(&mut self) -> Option<TransferId> {
        self.request_allowed().filter(|transfer| self.advance(*transfer, 2).is_some())
    }
}
