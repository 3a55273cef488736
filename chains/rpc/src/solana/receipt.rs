//! Finds the Solana transaction that paid a transfer, by its *receipt*: an account, unique to the
//! transfer, that the payment creates so that it can't succeed twice.
//!
//! The event log may not have that txid, because the txid is a signature, and signers can sign the
//! same message more than once.
//!
//! Anyone can lengthen a receipt's history by mentioning its address, so each transaction in it is
//! fetched only once.

use super::SolanaNode;
use crate::NodeError;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};
use strongroom_chains::solana::receipt;
use strongroom_domain::{Address, Bytes, Txid};

/// The number of entries in a full response to `getSignaturesForAddress`.
const PAGE_SIZE: usize = 1_000;
/// Ends the search if a node ignores `before`.
const MAX_PAGES: usize = 50;
/// The most transactions that a search lists, and that a cache of their contents holds.
pub(super) const MAX_MENTIONS: usize = PAGE_SIZE * MAX_PAGES;

/// The options of `getSignaturesForAddress`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HistoryOptions<'a> {
    commitment: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<&'a Txid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    min_context_slot: Option<u64>,
}

/// A transaction that references an account.
#[derive(Deserialize)]
pub(super) struct Mention {
    pub(super) signature: Txid,
    pub(super) err: Value,
    pub(super) slot: u64,
}

/// The finalized transactions that mention a receipt, but didn't create it.
#[derive(Default)]
pub(super) struct RuledOut(Mutex<BTreeSet<(Address, Txid)>>);

impl RuledOut {
    fn contains(&self, entry: &(Address, Txid)) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).contains(entry)
    }

    fn insert(&self, entry: (Address, Txid)) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if entries.len() > MAX_MENTIONS {
            entries.clear();
        }
        entries.insert(entry);
    }
}

impl SolanaNode {
    /// Returns the finalized transaction that created `account`.
    pub(super) async fn receipt_creator(
        &self,
        account: &Address,
    ) -> Result<Option<Bytes>, NodeError> {
        // Start with the oldest, because third parties learn the address from its creation.
        for Mention { signature, err, .. } in self.mentions(account, None).await?.into_iter().rev()
        {
            let entry = (account.clone(), signature);
            if !err.is_null() || self.ruled_out.contains(&entry) {
                continue;
            }
            let (raw, _) = self.finalized_transaction(&entry.1).await?;
            if receipt(&raw).as_ref() == Some(account) {
                return Ok(Some(Bytes(raw)));
            }
            self.ruled_out.insert(entry);
        }
        Ok(None)
    }

    /// Lists an account's finalized history, newest first. Fails if that ends before `min_slot`.
    pub(super) async fn mentions(
        &self,
        account: &Address,
        min_slot: Option<u64>,
    ) -> Result<Vec<Mention>, NodeError> {
        let mut mentions: Vec<Mention> = Vec::new();
        for _ in 0..MAX_PAGES {
            let before = mentions.last().map(|last| &last.signature);
            let options =
                HistoryOptions { commitment: "finalized", before, min_context_slot: min_slot };
            let page: Vec<Mention> =
                self.rpc.request("getSignaturesForAddress", json!([account, options])).await?;
            let is_full = page.len() == PAGE_SIZE;
            mentions.extend(page);
            if !is_full {
                break;
            }
        }
        Ok(mentions)
    }
}
