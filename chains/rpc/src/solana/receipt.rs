//! Searches the history of a transfer's *receipt*: an account, unique to the transfer, that the
//! payment creates so that it can't succeed twice.
//!
//! The event log may lack the txid of a transaction in it, because the txid is a signature, which
//! the server can withhold, and signers can sign the same message more than once.
//!
//! Anyone can lengthen a receipt's history by mentioning its address. So a search has no limit on
//! that length, and resumes where it was interrupted.

use super::SolanaNode;
use crate::NodeError;
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::json;
use std::{
    collections::{BTreeSet, VecDeque},
    sync::{Arc, Mutex, PoisonError},
};
use strongroom_chains::solana::{receipt, signed_message};
use strongroom_domain::{Address, Amount, Bytes, Txid};

/// The number of entries in a full response to `getSignaturesForAddress`.
const PAGE_SIZE: usize = 1_000;
/// Bounds the memory that a hostile node can fill. So many real mentions would cost 5,000 SOL.
const MAX_PAGES: usize = 1_000_000;
/// How many searches keep their progress.
const MAX_SEARCHES: usize = 2_000;

/// The options of `getSignaturesForAddress`. Both bounds are exclusive.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HistoryOptions<'a> {
    commitment: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<&'a Txid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<&'a Txid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    min_context_slot: Option<u64>,
}

/// A transaction that references an account.
#[derive(Deserialize)]
struct Mention {
    signature: Txid,
    err: Option<IgnoredAny>,
    slot: u64,
}

/// The transaction that a search looks for.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Wanted {
    /// The one that created the receipt.
    Creator,
    /// One with this message that failed.
    Failure(Bytes),
}

/// A finalized transaction in a receipt's history.
pub(super) struct FoundMention {
    pub(super) raw: Bytes,
    pub(super) slot: u64,
    /// In lamports.
    pub(super) fee: Amount,
}

/// How far a search has come. Nodes list a history from its newest end, but it is examined from
/// the oldest, because third parties learn the address only from our first transaction.
#[derive(Default)]
struct Progress {
    /// The newest mention up to which all are ruled out. It never enters the newest page, whose
    /// last slot the node may still be indexing.
    until: Option<Txid>,
    /// The mentions after `until` that are ruled out.
    ruled_out: BTreeSet<Txid>,
    /// The oldest mention of each full page that is still to be examined, newest first.
    page_ends: Vec<Mention>,
}

type Search = (Address, Wanted, Arc<tokio::sync::Mutex<Progress>>);

/// The progress of recent searches, most recently used first.
#[derive(Default)]
pub(super) struct ReceiptSearches(Mutex<VecDeque<Search>>);

impl ReceiptSearches {
    fn progress(&self, account: &Address, wanted: &Wanted) -> Arc<tokio::sync::Mutex<Progress>> {
        let mut searches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let index = searches.iter().position(|(at, what, _)| (at, what) == (account, wanted));
        let progress = index.and_then(|index| searches.remove(index)).map_or_default(|it| it.2);
        searches.push_front((account.clone(), wanted.clone(), Arc::clone(&progress)));
        searches.truncate(MAX_SEARCHES);
        progress
    }
}

impl SolanaNode {
    /// Searches the finalized history of the receipt `account`. Fails if that ends before
    /// `min_slot`.
    pub(super) async fn search_receipt(
        &self,
        account: &Address,
        wanted: &Wanted,
        min_slot: Option<u64>,
    ) -> Result<Option<FoundMention>, NodeError> {
        let progress = self.receipt_searches.progress(account, wanted);
        let progress = &mut *progress.lock().await;
        let found = self.continue_search(account, wanted, min_slot, progress).await;
        // One response with an invented mention, or without the older ones, must not mislead
        // every later search.
        if found.is_err() {
            progress.page_ends.clear();
        } else if matches!(found, Ok(None)) {
            progress.until = None;
        }
        found
    }

    async fn continue_search(
        &self,
        account: &Address,
        wanted: &Wanted,
        min_slot: Option<u64>,
        Progress { until, ruled_out, page_ends }: &mut Progress,
    ) -> Result<Option<FoundMention>, NodeError> {
        const METHOD: &str = "getSignaturesForAddress";
        loop {
            let before = page_ends.last().map(|end| &end.signature);
            let options = HistoryOptions {
                commitment: "finalized",
                before,
                until: until.as_ref(),
                min_context_slot: min_slot,
            };
            let mut page: Vec<Mention> =
                self.rpc.request(METHOD, json!([account, options])).await?;
            let is_bound = |id| [before, until.as_ref()].contains(&Some(id));
            if page_ends.len() > MAX_PAGES || page.iter().any(|it| is_bound(&it.signature)) {
                return Err(self.rpc.malformed(METHOD, "the history doesn't end where it must"));
            }
            if page.len() >= PAGE_SIZE {
                page_ends.extend(page.pop());
                continue;
            }
            for mention in page.iter().rev().chain(page_ends.last()) {
                if !ruled_out.contains(&mention.signature) {
                    if let Some(found) = self.examine(account, wanted, mention).await? {
                        return Ok(Some(found));
                    }
                    ruled_out.insert(mention.signature.clone());
                }
            }
            let Some(end) = page_ends.pop() else { return Ok(None) };
            *until = Some(end.signature);
            ruled_out.clear();
        }
    }

    async fn examine(
        &self,
        account: &Address,
        wanted: &Wanted,
        mention: &Mention,
    ) -> Result<Option<FoundMention>, NodeError> {
        if mention.err.is_none() != (*wanted == Wanted::Creator) {
            return Ok(None);
        }
        let (raw, meta) = self.finalized_transaction(&mention.signature).await?;
        let is_wanted = match wanted {
            Wanted::Creator => receipt(&raw).as_ref() == Some(account),
            Wanted::Failure(message) => signed_message(&raw) == Some(message.as_slice()),
        };
        let (slot, fee) = (mention.slot, Amount::new(meta.fee.into()));
        Ok(is_wanted.then_some(FoundMention { raw: Bytes(raw), slot, fee }))
    }
}
