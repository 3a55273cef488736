//! Renders the signed messages by which parties outside the server vouch for facts.
//!
//! They are signed by price sources, the compliance server, observers (services that check the log
//! against their own chain nodes), users who vouch for a report, and clients who prove that they
//! own an address. The signing party and every verifier render the same text, so any change to the
//! wording invalidates existing signatures.

use crate::{
    aggregates::{
        approvals::message::{Message, MessageValue as _, Phrase, phrase},
        assurance::{
            attestation::AttestedFact,
            gate::{GateDeposit, GateEvent, GateEventKind},
            scan::{Heights, Scan},
        },
        compliance::{
            clients::{self, ClientStatus, ClientStatusSet},
            data_subjects::{
                AccessLogSealed, BackupKeyDestroyed, Command, Erased, ErasureDeferred,
            },
            sanctions_lists::ListRead,
            screening::{
                AddressOwnershipProof, Party, ScreeningAuthor, ScreeningResult, ScreeningSubject,
            },
        },
        governance::{ActiveGovernance, ServiceAccountSignature},
        transfers::{price::Quote, signed_order::Order},
    },
    state::State,
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    AccountId, Address, ClientId, Digest, LogId, Network, Position, Timestamp, UserId,
};
use uuid::Uuid;

/// Returns the message that the policy's price source signs with its Ed25519 key. It contains no
/// log ID, because one source serves many institutions.
pub fn price(quote: &Quote) -> String {
    let Quote { asset, currency, minor_units, at } = quote;
    Message::titled("Strongroom price, version 1")
        .line(phrase!("One whole unit of:  {}", asset))
        .line(phrase!("Is worth:           {} minor units of {}", minor_units, currency))
        .line(phrase!("At:                 {}", at))
        .to_string()
}

/// Returns the message that the service account `initiator` signs to place `order`.
pub fn order(log: LogId, initiator: UserId, order: &Order) -> String {
    Message::titled("Strongroom order, version 1")
        .field("Order:", phrase!("SHA-256 {}", order.digest()))
        .field("Signed by:", initiator)
        .field("Log:", log)
        .to_string()
}

/// Returns the message that a user signs to vouch for an evidence report for auditors. `report` is
/// the SHA-256 of the report's JSON.
pub fn evidence(log: LogId, report: Digest) -> String {
    Message::titled("Strongroom evidence report, version 1")
        .line("I had this report made from the log.")
        .line(phrase!("Report (SHA-256):  {}", report))
        .line(phrase!("Log:               {}", log))
        .to_string()
}

/// Returns the message that the compliance server signs with its service account key to report a
/// screening result.
///
/// `state` is the state before the result is recorded. Compliance officers don't sign this message:
/// they approve a proposal instead.
pub fn screening(state: &State, log: LogId, result: &ScreeningResult) -> String {
    let ScreeningResult { about, check, verdict, record, proof, author } = result;
    let proof = proof.as_ref().map(|proof| match proof {
        AddressOwnershipProof::Message { at, nonce, signature } => {
            phrase!("message {} of {}, signed {}", nonce, at, Phrase::quoted(signature))
        }
        AddressOwnershipProof::Payment { at, deposit } => {
            phrase!("test payment {} of {}", deposit, at)
        }
    });
    let mut message = Message::titled("Strongroom screening result, version 1")
        .field("About:", about)
        .and(payment(state, about).unwrap_or_default())
        .field("Check:", check)
        .field("Verdict:", verdict.name())
        .fields("Waits for:", verdict.party().map(Party::name))
        .fields("Record:", record)
        .fields("Proof:", proof);
    if let ScreeningAuthor::Server { until, signed } = author {
        message = message.and(signed_by(signed)).field("Counts until:", until);
    }
    message.field("Log:", log).to_string()
}

fn signed_by(
    ServiceAccountSignature { service_account, at, signature: _ }: &ServiceAccountSignature,
) -> Message {
    Message::default().field("Signed by:", service_account).field("At:", at)
}

/// Describes the screened transfer or deposit in full, so that the signature covers more than its
/// ID. Otherwise a compromised server could show the compliance server a harmless withdrawal in a
/// forged log, and reuse the result for a different withdrawal with the same ID.
fn payment(state: &State, about: &ScreeningSubject) -> Option<Message> {
    let client = |account: AccountId| {
        state
            .active_account(account)
            .ok()
            .map(|active_account| active_account.client)
            .phrase()
            .or("unknown")
    };
    let message = match about {
        ScreeningSubject::Transfer(id) => {
            let intent = &state.transfer(*id).request()?.intent;
            Message::default()
                .field("Pays:", phrase!("{} units of {}", intent.amount, intent.asset))
                .field("To:", &intent.destination)
                .fields("For client:", intent.account.map(client))
        }
        ScreeningSubject::Deposit(id) => {
            let seen = state.deposit(*id).seen()?;
            Message::default()
                .field("Arrived:", phrase!("{} units of {}", seen.amount, seen.asset))
                .field("In:", phrase!("{}, block {}", seen.locator, seen.block.hash))
                .field("To:", &seen.address)
                .field(
                    "From:",
                    seen.source_addresses.as_ref().map(count_and_hash).phrase().or("unknown"),
                )
                .field("For client:", client(seen.account))
        }
        ScreeningSubject::Address { .. } => return None,
    };
    Some(message)
}

/// Summarizes a set of addresses by its size and hash, because it can be too large to list.
fn count_and_hash(addresses: &BTreeSet<Address>) -> Phrase {
    let lines = Message::default().lines(addresses).to_string();
    phrase!("{}, one a line with SHA-256 {}", addresses.len(), Digest::sha256(lines.as_bytes()))
}

/// Returns the message that an observer signs with its service account key.
///
/// `contents` maps each fact to the hash of everything that the log records about it
/// ([`crate::fact_content`]).
pub fn attestation(
    log: LogId,
    signed: &ServiceAccountSignature,
    contents: &BTreeMap<AttestedFact, Digest>,
) -> String {
    Message::titled("Strongroom attestation, version 1")
        .line("My own nodes show that")
        .lines(contents.iter().map(|(fact, content)| phrase!("- {} (SHA-256 {})", fact, content)))
        .and(signed_by(signed))
        .field("Log:", log)
        .to_string()
}

/// Returns the message that an observer signs with its service account key for its scans. `log` is
/// the last entry that it compared them with.
///
/// The message includes each network's depths and the log's rollback number, so it doesn't verify
/// under a policy with other depths, or after a rollback has given `log` another meaning.
pub fn scans(
    governance: &ActiveGovernance,
    signed: &ServiceAccountSignature,
    scans: &BTreeMap<Network, Scan>,
    log: Position,
) -> String {
    let policy = &governance.policy;
    let list = |heights: &Heights| {
        Phrase::join(", ", heights.ranges().map(|gap| phrase!("{}-{}", gap.start(), gap.end())))
    };
    let describe = |(network, Scan { first, block, gaps, unaccounted }): (&Network, &Scan)| {
        let confirmations = policy.confirmations.get(network).phrase().or("none");
        Message::default()
            .field("Network:", network)
            .field("Blocks:", phrase!("{} to {} ({})", first, block.height, block.hash))
            .field("Except:", list(gaps).or("none"))
            .fields("Omits deposits in:", (!unaccounted.is_empty()).then(|| list(unaccounted)))
            .field("Confirmed at:", confirmations)
            .field("Final at:", policy.finalized_after(*network))
    };
    Message::titled("Strongroom scan, version 1")
        .line("My own nodes show that the log omits no deposit and no reorg in these blocks.")
        .and(scans.iter().map(describe).collect())
        .field("As of entry:", log)
        .and(signed_by(signed))
        .field("Log:", governance.log)
        .field("Rollback:", governance.rollbacks)
        .to_string()
}

/// Returns the message that a Lightning gate signs for one of its events. `wallet` is the omnibus
/// address of its wallet, which binds the signature to one deployment.
pub fn gate_event(network: Network, wallet: &Address, event: &GateEvent) -> String {
    let GateEvent { at, previous, time, kind } = event;
    let message = Message::titled("Strongroom gate event, version 1")
        .field("Event:", at.height)
        .field("Hash:", &at.hash)
        .field("Follows:", previous)
        .field("At:", time);
    let message = match kind {
        GateEventKind::Received(GateDeposit { to, amount, locator }) => message
            .field("Received:", phrase!("{} units", amount))
            .field("For:", to)
            .field("In:", locator),
        GateEventKind::Completed { transfer, instruction, cost } => message
            .field("Completed:", transfer)
            .field("Instruction:", instruction)
            .field("Cost:", phrase!("{} units", cost)),
        GateEventKind::Failed(transfer) => message.field("Failed:", transfer),
        GateEventKind::Heartbeat => message.line("Nothing has happened."),
    };
    message.field("Network:", network).field("Wallet:", wallet).to_string()
}

/// Returns the message that a client signs with an address's key to prove ownership. It identifies
/// the client only by ID.
pub fn ownership(
    client: ClientId,
    network: Network,
    address: &Address,
    at: Timestamp,
    nonce: Uuid,
) -> String {
    Message::titled("I control this address.")
        .line(phrase!("Address: {}", address))
        .line(phrase!("Network: {}", network))
        .line(phrase!("Client: {}", client))
        .line(phrase!("Date: {}", at))
        .line(phrase!("Number: {}", nonce))
        .without_last_line_feed()
}

/// Returns the message that the compliance server signs with its service account key after it
/// imports a sanctions list.
pub fn list_read(log: LogId, read: &ListRead) -> String {
    let ListRead { list, published, sha256, entries, added, removed, rest, after, signed } = read;
    Message::titled("Strongroom sanctions list, version 1")
        .field("List:", list)
        .field("Published:", published)
        .field("File:", phrase!("SHA-256 {}", sha256))
        .field("Entries:", entries)
        .field("Added:", count_and_hash(added))
        .field("Removed:", count_and_hash(removed))
        .field("Following:", phrase!("{} changes", rest))
        .field("Follows:", after.map_or(phrase!("nothing"), |at| phrase!("the entry of {}", at)))
        .and(signed_by(signed))
        .field("Log:", log)
        .to_string()
}

/// Returns the message that the compliance server signs with its service account key when it admits
/// a client without an officer.
pub fn client_status(log: LogId, set: &ClientStatusSet) -> String {
    let ClientStatusSet { client, status, record, author } = set;
    let message = Message::titled("Strongroom client, version 1").field("Client:", client);
    let message = match status {
        ClientStatus::Active { class, review_by } => {
            message.field("Class:", class).field("Review by:", review_by)
        }
        ClientStatus::Closed { since } => message.field("Left at:", since),
    };
    let author = match author {
        clients::ClientStatusAuthor::Server(signed) => signed_by(signed),
        clients::ClientStatusAuthor::Officers { .. } | clients::ClientStatusAuthor::Officer(_) => {
            Message::default()
        }
    };
    message.fields("Record:", record).and(author).field("Log:", log).to_string()
}

/// Returns the message that the compliance server signs with its service account key to record an
/// action on personal data: an erasure, a deferred erasure, the destruction of backup keys, or the
/// sealing of its access log.
pub fn personal_data(log: LogId, done: &Command) -> String {
    let message = Message::titled("Strongroom personal data, version 1");
    let message = match done {
        Command::Erase(Erased { subject, purposes, reason, final_by, signed: _ }) => message
            .field("Erased:", subject)
            .field("Purposes:", Phrase::join(", ", purposes.iter().map(|purpose| purpose.name())))
            .field("Because:", reason.name())
            .field("Final by:", final_by.phrase().or("never")),
        Command::DeferErasure(ErasureDeferred { subject, until, law, signed: _ }) => message
            .field("Not erased:", subject)
            .field("Until:", until.phrase().or("open"))
            .field("Law:", law),
        Command::DestroyKey(BackupKeyDestroyed { oldest_backup, signed: _ }) => {
            message.field("Destroyed:", phrase!("keys of backups before {}", oldest_backup))
        }
        Command::Seal(AccessLogSealed { until, root, signed: _ }) => {
            message.field("Access log to:", until).field("Root:", root)
        }
    };
    message.and(signed_by(done.signed())).field("Log:", log).to_string()
}
