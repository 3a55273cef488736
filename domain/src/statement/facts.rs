//! What price sources, the compliance server, observers and people who vouch for reports sign.

use crate::{
    AccountId, Address, ClientId, Digest, LogId, Network, State, Timestamp,
    charter::Signed,
    clearance::{About, Answered, Author, Proof},
    clients::{self, ClientStatus, ClientStatusSet},
    lists::ListRead,
    observation::ChainFact,
    price::Quote,
    subjects::{BackupKeyDestroyed, Command, Erased, ErasureDeferred, JournalSealed},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};
use uuid::Uuid;

/// What the policy's price source signs with its Ed25519 key. It names no log, because one source
/// serves many institutions.
pub fn price(quote: &Quote) -> String {
    let Quote { asset, currency, minor_units, at } = quote;
    format!(
        "Strongroom price, version 1\n\nOne whole unit of:  {asset}\nIs worth:           \
         {minor_units} minor units of {currency}\nAt:                 {at}\n"
    )
}

/// What somebody signs who vouches for a report for auditors. `report` is the SHA-256 of its JSON.
pub fn evidence(log: LogId, report: Digest) -> String {
    format!(
        "Strongroom evidence report, version 1\n\nI had this report made from the log.\n\
         Report (SHA-256):  {report}\nLog:               {log}\n"
    )
}

/// What the compliance server signs with its machine's key. An answer of officers has no such text,
/// because they sign an approval. `state` is the log before the answer.
pub fn clearance(state: &State, log: LogId, answered: &Answered) -> String {
    let Answered { about, check, answer, record, proof, author } = answered;
    let mut text = format!(
        "Strongroom clearance, version 1\n\nAbout:         {about}\n{}Check:         {check}\n\
         Answer:        {}\n",
        payment(state, about),
        answer.name()
    );
    // Writing to a String does not fail.
    if let Some(party) = answer.party() {
        let _ = writeln!(text, "Waits for:     {}", party.name());
    }
    if let Some(record) = record {
        let _ = writeln!(text, "Record:        {record}");
    }
    match proof {
        Some(Proof::Message { at, nonce, signature }) => {
            let signature = super::escaped(signature);
            let _ =
                writeln!(text, "Proof:         message {nonce} of {at}, signed \"{signature}\"");
        }
        Some(Proof::Payment { at, deposit }) => {
            let _ = writeln!(text, "Proof:         test payment {deposit} of {at}");
        }
        None => {}
    }
    if let Author::Server { until, signed: Signed { machine, at, .. } } = author {
        let _ =
            write!(text, "By machine:    {machine}\nAt:            {at}\nCounts until:  {until}\n");
    }
    text + &format!("Log:           {log}\n")
}

/// What the log says about a payment, besides its id. Otherwise a hostile server could show the compliance server a
/// harmless payment in a log of its own, and use the answer for another one with the same id.
fn payment(state: &State, about: &About) -> String {
    let client = |account: &AccountId| {
        state
            .claim(*account)
            .map_or_else(|_| "unknown".to_owned(), |claim| claim.client.to_string())
    };
    match about {
        About::Transfer(id) => {
            let request = state.transfer(*id).request();
            let Some(intent) = request.map(|request| &request.intent) else { return String::new() };
            format!(
                "Pays:          {} units of {}\nTo:            {}\nFor client:    {}\n",
                intent.amount,
                intent.asset,
                intent.destination,
                client(&intent.account),
            )
        }
        About::Deposit(id) => {
            let Some(seen) = state.deposit(*id).seen() else { return String::new() };
            let senders =
                seen.senders.as_ref().map_or_else(|| "unknown".to_owned(), count_and_hash);
            format!(
                "Arrived:       {} units of {}\nIn:            {}, block {}\nTo:            {}\n\
                 From:          {senders}\nFor client:    {}\n",
                seen.amount,
                seen.asset,
                seen.place.escape_debug(),
                seen.block.hash.escape_debug(),
                seen.address,
                client(&seen.account),
            )
        }
        About::Address { .. } => String::new(),
    }
}

/// Returns the number and the hash of some addresses, because there can be too many to list.
fn count_and_hash(addresses: &BTreeSet<Address>) -> String {
    let lines = addresses.iter().map(|address| format!("{address}\n")).collect::<Vec<_>>().concat();
    format!("{}, one a line with SHA-256 {}", addresses.len(), Digest::of(lines.as_bytes()))
}

/// What an observer signs with its machine's key. Each fact comes with the hash of all that the log says about it
/// ([`crate::fact_content`]).
pub fn observation(log: LogId, signed: &Signed, contents: &BTreeMap<ChainFact, Digest>) -> String {
    let mut text = "Strongroom observation, version 1\n\nMy own nodes show that\n".to_owned();
    for (fact, content) in contents {
        // Writing to a String does not fail.
        let _ = writeln!(text, "- {fact} (SHA-256 {content})");
    }
    let Signed { machine, at, signature: _ } = signed;
    text + &format!("By machine:    {machine}\nAt:            {at}\nLog:           {log}\n")
}

/// What a client signs with an address's key, to show that it is their own. It names nobody.
pub fn ownership(
    client: ClientId,
    network: Network,
    address: &Address,
    at: Timestamp,
    nonce: Uuid,
) -> String {
    format!(
        "I control this address.\n\nAddress: {address}\nNetwork: {network}\nClient: {client}\n\
         Date: {at}\nNumber: {nonce}"
    )
}

/// What the compliance server signs with its machine's key when it has read a list.
pub fn list_read(log: LogId, read: &ListRead) -> String {
    let ListRead { list, published, sha256, entries, added, removed, rest, after, signed } = read;
    let after = after.map_or_else(|| "nothing".to_owned(), |at| format!("the entry of {at}"));
    format!(
        "Strongroom sanctions list, version 1\n\nList:          {list}\nPublished:     {published}\n\
         File:          SHA-256 {sha256}\nEntries:       {entries}\nAdded:         {}\n\
         Removed:       {}\nFollowing:     {rest} changes\nFollows:       {after}\n\
         By machine:    {}\nAt:            {}\nLog:           {log}\n",
        count_and_hash(added),
        count_and_hash(removed),
        signed.machine,
        signed.at,
    )
}

/// What the compliance server signs with its machine's key when it admits a client by itself.
pub fn client_status(log: LogId, set: &ClientStatusSet) -> String {
    let ClientStatusSet { client, status, record, author } = set;
    let status = match status {
        ClientStatus::Active { class, review_by } => {
            format!("Class:         {class}\nReview by:     {review_by}\n")
        }
        ClientStatus::Closed { since } => format!("Left at:       {since}\n"),
    };
    let record = record.map(|record| format!("Record:        {record}\n")).unwrap_or_default();
    let signed_by = match author {
        clients::Author::Server(Signed { machine, at, signature: _ }) => {
            format!("By machine:    {machine}\nAt:            {at}\n")
        }
        clients::Author::Officers { .. } | clients::Author::Officer(_) => String::new(),
    };
    format!(
        "Strongroom client, version 1\n\nClient:        {client}\n{status}{record}{signed_by}\
         Log:           {log}\n"
    )
}

/// What the compliance server signs with its machine's key when it has done something with personal data.
pub fn personal_data(log: LogId, done: &Command) -> String {
    let what = match done {
        Command::Erase(Erased { subject, purposes, reason, final_by, signed: _ }) => {
            let purposes: Vec<_> = purposes.iter().map(|purpose| purpose.name()).collect();
            let final_by = final_by.map_or_else(|| "never".to_owned(), |at| at.to_string());
            format!(
                "Erased:        {subject}\nPurposes:      {}\nBecause:       {}\n\
                 Final by:      {final_by}\n",
                purposes.join(", "),
                reason.name(),
            )
        }
        Command::DeferErasure(ErasureDeferred { subject, until, law, signed: _ }) => {
            let until = until.map_or_else(|| "open".to_owned(), |at| at.to_string());
            format!("Not erased:    {subject}\nUntil:         {until}\nLaw:           {law}\n")
        }
        Command::DestroyKey(BackupKeyDestroyed { oldest_backup, signed: _ }) => {
            format!("Destroyed:     keys of backups before {oldest_backup}\n")
        }
        Command::Seal(JournalSealed { until, root, signed: _ }) => {
            format!("Journal until: {until}\nRoot:          {root}\n")
        }
    };
    let Signed { machine, at, signature: _ } = done.signed();
    format!(
        "Strongroom personal data, version 1\n\n{what}By machine:    {machine}\n\
         At:            {at}\nLog:           {log}\n"
    )
}
