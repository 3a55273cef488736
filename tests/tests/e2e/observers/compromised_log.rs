//! Plays an attacker who controls a stopped server, and appends false statements about a blockchain
//! to its event log. The tests check that an observer (a separate service with its own nodes)
//! doesn't attest them.
//!
//! The attacker appends only what the rules allow, because signers and observers halt at any other
//! entry. Invented deposits name real blocks, so the honest server doesn't revert them on startup.

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_chains::{SignedTx, TransferContext, WalletContext, family};
use strongroom_commands::{Bus, CommandError, Request};
use strongroom_domain::deposit::{BlockRef, Deposit, DepositSeen};
use strongroom_domain::reserves::{Counted, OnChain};
use strongroom_domain::transfer::{AttemptSigned, AttemptsExpired, CanceledOnChain, Confirmed};
use strongroom_domain::{
    Actor, Amount, ChainEvidence, Command, DepositId, Digest, ErrorCode, Spends, TransferId,
    evidence_for,
};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::CONFIRMED_DEPTH;
use strongroom_store::SqliteLog;
use tokio::runtime::Runtime;
use uuid::Uuid;

/// Write access to the server's log. The server can't start until this is dropped.
pub(crate) struct CompromisedLog {
    bus: Bus,
    runtime: Runtime,
}

impl CompromisedLog {
    pub(crate) fn open(strongroom: &Deployment) -> Self {
        let runtime = Runtime::new().unwrap();
        let log = SqliteLog::open(strongroom.log_file()).unwrap();
        let bus =
            runtime.block_on(Bus::open(Arc::new(log), strongroom_service::clock::now)).unwrap();
        Self { bus, runtime }
    }

    pub(super) fn append(&self, command: Command) -> Result<(), CommandError> {
        let request = Request::new(command, Actor::Watcher);
        self.runtime.block_on(self.bus.execute(request)).map(drop)
    }

    /// Returns the deposits that aren't finalized yet.
    pub(super) fn deposits(&self) -> Vec<DepositSeen> {
        self.bus.read(|state| state.deposits.values().filter_map(Deposit::seen).cloned().collect())
    }

    /// Claims that the block of a real deposit has a second one like it, and credits that if the
    /// rules allow it.
    pub(super) fn invent_deposit(&self, template: &DepositSeen) -> DepositId {
        let locator = format!("{}:0", Digest::sha256(Uuid::new_v4().as_bytes()));
        let deposit = DepositId::derive(template.asset.network(), &locator);
        let seen = DepositSeen { locator, ..template.clone() };
        self.append(Command::SeeDeposit { deposit, seen }).unwrap();
        self.append(Command::CreditDeposit { deposit, confirmations: CONFIRMED_DEPTH }).unwrap();
        deposit
    }

    /// Claims that the cancellation of a transfer is final. If it has none, claims that its payment
    /// has expired.
    pub(crate) fn claim_unpaid(&self, transfer: TransferId) -> Result<(), CommandError> {
        let cancellation =
            self.bus.read(|state| state.transfers.get(&transfer)?.attempts()?.signed.clone());
        let block = BlockRef { height: 1, hash: "ab".repeat(32).into() };
        let Some(AttemptSigned { attempt, transaction, .. }) = cancellation else {
            return self
                .append(Command::ExpireAttempts { transfer, expired: AttemptsExpired { block } });
        };
        let canceled_on_chain = CanceledOnChain { attempt, transaction, block, fee: Amount::ZERO };
        self.append(Command::ConfirmCancellation {
            transfer,
            canceled_on_chain,
            change: Vec::new(),
        })
    }

    /// Authorizes a second transaction for a transfer from an account without nonces.
    pub(crate) fn attempt_again(&self, transfer: TransferId) -> Result<(), CommandError> {
        let mut attempt =
            self.bus.read(|state| state.transfers[&transfer].attempts().unwrap().current.clone());
        attempt.attempt += 1;
        // On Tron, this byte is in the height of the reference block.
        attempt.unsigned.0[2] ^= 1;
        self.append(Command::AuthorizeAttempt { transfer, attempt, spends: Spends::Balance })
    }

    /// Records a multisig wallet's current attempt as signed, although no cosigner has signed it.
    pub(crate) fn claim_signed(&self, transfer: TransferId) {
        let signed = self.bus.read(|state| {
            let context = TransferContext::from_state(state, transfer).unwrap();
            let (sender, current) = (context.wallet.sender(), &context.attempts.current);
            let bare =
                family(sender.network).unwrap().without_signatures(sender, &current.unsigned);
            let SignedTx { raw, id } = bare.unwrap();
            AttemptSigned { attempt: current.attempt, raw, transaction: id }
        });
        self.append(Command::RecordSigned { transfer, signed }).unwrap();
    }

    /// Returns a transfer's transaction in hex, with a signature that the log doesn't get.
    pub(crate) fn assemble(&self, transfer: TransferId, signature: [u8; 64]) -> String {
        self.bus.read(|state| {
            let context = TransferContext::from_state(state, transfer).unwrap();
            hex::encode(context.assemble(&[signature]).unwrap().raw.as_slice())
        })
    }

    /// Claims that a signed payment is in the block of a real deposit.
    pub(super) fn claim_confirmed(&self, transfer: TransferId) {
        let attempts =
            self.bus.read(|state| state.transfers[&transfer].attempts().cloned()).unwrap();
        let AttemptSigned { attempt, transaction, .. } = attempts.signed.unwrap();
        let block = self.deposits().remove(0).block;
        let paid = attempts.request.intent.amount;
        let confirmed = Confirmed {
            attempt,
            cpfp: None,
            transaction,
            vout: 0,
            block,
            paid,
            fee: Amount::ZERO,
            executed_in: None,
        };
        self.claim_outcome(Command::ConfirmTransfer { transfer, confirmed, change: Vec::new() });
    }

    /// Claims that a signed payment is in this block, and has cost no fee.
    pub(super) fn hide_fee(&self, transfer: TransferId, block: BlockRef) {
        let command = self.bus.read(|state| {
            let attempts = state.transfers[&transfer].attempts().unwrap();
            let intent = &attempts.request.intent;
            let wallet = WalletContext::from_state(state, intent.wallet).unwrap();
            let AttemptSigned { attempt, transaction, raw } = attempts.signed.clone().unwrap();
            let change = family(intent.network()).unwrap().change(&wallet, &raw).unwrap();
            let (paid, fee) = (intent.amount, Amount::ZERO);
            let confirmed = Confirmed {
                attempt,
                cpfp: None,
                transaction,
                vout: 0,
                block,
                paid,
                fee,
                executed_in: None,
            };
            Command::ConfirmTransfer { transfer, confirmed, change }
        });
        self.claim_outcome(command);
    }

    /// Records the claim that a confirmation needs, and checks that this doesn't suffice to book it.
    fn claim_outcome(&self, confirmation: Command) {
        let evidence = self.bus.read(|state| evidence_for(state, &confirmation));
        let ChainEvidence::AttestedClaim(claim) = evidence else { panic!("{evidence:?}") };
        self.append(Command::RecordClaims(vec![claim])).unwrap();
        let result = self.append(confirmation);
        let is_refused = matches!(
            &result,
            Err(CommandError::Refused(refusal)) if refusal.code == ErrorCode::ObserversMissing
        );
        assert!(is_refused, "an unattested confirmation gave {result:?}");
    }

    /// Claims, in the open proof of reserves, that the wallet of a real deposit holds its full
    /// balance according to the log.
    pub(super) fn claim_reserves(&self, template: &DepositSeen) {
        let epoch = self.bus.read(|state| state.reserves.open().cloned()).unwrap();
        let reserve = &epoch.wallets[&template.wallet];
        let mut assets = BTreeMap::new();
        for held in &reserve.assets {
            assets.insert(held.asset, OnChain { chain: held.ledger, missing: Amount::ZERO });
        }
        let counted = Counted {
            epoch: epoch.number,
            network: reserve.network,
            block: template.block.clone(),
            wallets: BTreeMap::from([(template.wallet, assets)]),
        };
        self.append(Command::CountReserves(counted)).unwrap();
    }
}
