//! Client of the gate beside our own Lightning node. The gate's events count as blocks, and its orders as transactions.

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use strongroom_chains::lightning::{
    Quote,
    gate::{
        Arrival, CreatedInvoice, Event, Failure, Funds, InvoiceRequest, Progress, Status, beginning,
    },
};
use strongroom_chains::{self as chains, SignedTx};
use strongroom_domain::deposit::{BlockRef, Origin};
use strongroom_domain::{Address, Amount, Network, PaymentRequest, Tokens};

use crate::identity::ChainIdentity;
use crate::port::{self, Answer, Block, Delay, Held, Holdings, Inclusion, IsOurs, Liquidity};
use crate::transport::{Repeat, Transport};
use crate::{
    ChainNode, ConnectError, Endpoint, Items, NodeError, Rejection, RejectionReason, Submission,
    TransactionStatus,
};

pub struct LightningNode {
    http: Transport,
    network: Network,
    identity: ChainIdentity,
}

pub(crate) fn connect(
    network: Network,
    endpoint: Endpoint,
) -> Result<Arc<dyn ChainNode>, ConnectError> {
    Ok(Arc::new(LightningNode::new(endpoint, network)?))
}

impl LightningNode {
    /// Doesn't connect yet, so that the server can start while the gate is down.
    pub fn new(endpoint: Endpoint, network: Network) -> Result<Self, NodeError> {
        let http = Transport::rest(endpoint)?;
        let identity = ChainIdentity::default();
        Ok(Self { http, network, identity })
    }

    async fn status(&self) -> Result<Status, NodeError> {
        let status = self.http.call("status", json!({}), Repeat::Idempotent).await;
        let status: Status = self.identity.observe(status)?;
        if status.chain != self.network.reference() {
            return Err(NodeError::WrongChain {
                node: self.http.name().to_owned(),
                expected: self.network.reference().to_owned(),
                actual: status.chain,
            });
        }
        self.identity.confirm();
        Ok(status)
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, NodeError> {
        if !self.identity.is_checked() {
            self.status().await?;
        }
        let answer = self.http.call(path, json!({}), Repeat::Idempotent).await;
        self.identity.observe(answer)
    }

    async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        kind: &'static str,
        body: Vec<u8>,
    ) -> Result<T, NodeError> {
        if !self.identity.is_checked() {
            self.status().await?;
        }
        let (code, answer) = self.identity.observe(self.http.post(path, kind, body).await)?;
        if code != 200 {
            return Err(NodeError::Rejected {
                node: self.http.name().to_owned(),
                method: path.to_owned(),
                code: code.into(),
                message: String::from_utf8_lossy(&answer).chars().take(300).collect(),
            });
        }
        serde_json::from_slice(&answer)
            .map_err(|error| self.http.malformed(path, &error.to_string()))
    }

    /// The event with this number. `None` if there is none yet.
    async fn event(&self, number: u64) -> Result<Option<Event>, NodeError> {
        if number > self.status().await?.last.height {
            return Ok(None);
        }
        self.get(&format!("events/{number}")).await.map(Some)
    }

    async fn block_at(&self, height: u64, is_ours: IsOurs<'_>) -> Result<Option<Block>, NodeError> {
        if height == 0 {
            let arrivals = Vec::new();
            let ignored = [].into();
            return Ok(Some(Block { at: beginning(), previous: None, arrivals, ignored }));
        }
        let Some(Event { at, previous, arrival }) = self.event(height).await? else {
            return Ok(None);
        };
        let arrival = arrival.filter(|arrival| is_ours(&arrival.to));
        let arrivals = arrival.into_iter().map(|Arrival { to, amount, place }| port::Arrival {
            to,
            asset: self.network.native_asset(),
            amount,
            origin: Origin::Payment,
            place,
            // An invoice doesn't tell who has paid it.
            senders: None,
        });
        let previous = Some(previous);
        let arrivals = arrivals.collect();
        Ok(Some(Block { at, previous, arrivals, ignored: [].into() }))
    }

    async fn send(&self, signed: &SignedTx) -> Result<Submission, NodeError> {
        let body = signed.raw.as_slice().to_vec();
        Ok(match self.post("orders", "application/octet-stream", body).await? {
            Progress::Pending { .. } | Progress::Done { .. } => Submission::Accepted,
            Progress::Failed { reason, message } => {
                let reason = match reason {
                    Failure::Expired => RejectionReason::Expired,
                    Failure::Capacity | Failure::NoRoute => RejectionReason::Undeliverable,
                    Failure::Invalid => RejectionReason::Invalid,
                };
                Submission::Rejected(Rejection { reason, message })
            }
            Progress::Unknown => {
                return Err(self
                    .http
                    .malformed("orders", "it doesn't know the order it was given"));
            }
        })
    }

    async fn progress(&self, id: &str) -> Result<TransactionStatus, NodeError> {
        Ok(match self.get(&format!("orders/{id}")).await? {
            // A failed order has had no effect, and can be submitted again.
            Progress::Unknown | Progress::Failed { .. } => TransactionStatus::Unknown,
            Progress::Pending { .. } => TransactionStatus::InMempool,
            Progress::Done { at, cost } => {
                let later = self.status().await?.last.height.saturating_sub(at.height);
                let confirmations = later.saturating_add(1);
                let succeeded = true;
                let cost = Some(cost);
                TransactionStatus::InBlock(Inclusion { at, confirmations, succeeded, cost })
            }
        })
    }

    async fn invoice(&self, to: &Address, amount: Amount) -> Result<PaymentRequest, NodeError> {
        const METHOD: &str = "invoices";
        let body = self.json(&InvoiceRequest { to: to.clone(), amount })?;
        let invoice: CreatedInvoice = self.post(METHOD, "application/json", body).await?;
        let read = chains::payable(self.network, &invoice.invoice);
        let asks = read.map_err(|error| self.http.malformed(METHOD, &error.to_string()))?.asks;
        match asks {
            Some((request, invoiced)) if invoiced == amount => Ok(request),
            _ => Err(self.http.malformed(METHOD, "its invoice is for another amount")),
        }
    }

    fn json(&self, body: &impl Serialize) -> Result<Vec<u8>, NodeError> {
        serde_json::to_vec(body).map_err(|error| self.http.malformed("", &error.to_string()))
    }
}

impl ChainNode for LightningNode {
    fn tip(&self) -> Answer<'_, BlockRef> {
        Box::pin(async move { Ok(self.status().await?.last) })
    }

    fn block_hash(&self, height: u64) -> Answer<'_, Option<String>> {
        Box::pin(async move {
            if height == 0 {
                return Ok(Some(beginning().hash));
            }
            Ok(self.event(height).await?.map(|event| event.at.hash))
        })
    }

    fn block<'a>(
        &'a self,
        height: u64,
        _tokens: &'a Tokens,
        is_ours: IsOurs<'a>,
    ) -> Answer<'a, Option<Block>> {
        Box::pin(self.block_at(height, is_ours))
    }

    fn quote(&self, _within: u16) -> Answer<'_, chains::Quote> {
        Box::pin(async move {
            let Status { now, .. } = self.status().await?;
            Ok(chains::Quote::new(&Quote { now }))
        })
    }

    fn submit<'a>(&'a self, signed: &'a SignedTx, _since: u64) -> Answer<'a, Submission> {
        Box::pin(self.send(signed))
    }

    fn status<'a>(&'a self, id: &'a str, _since: u64) -> Answer<'a, TransactionStatus> {
        Box::pin(self.progress(id))
    }

    fn waits_for<'a>(&'a self, id: &'a str) -> Answer<'a, Option<Delay>> {
        Box::pin(async move {
            Ok(match self.get(&format!("orders/{id}")).await? {
                Progress::Pending { waits_for: reason, action } => Some(Delay { reason, action }),
                Progress::Done { .. } => {
                    let reason = "the node has done it, and the log notes it next".to_owned();
                    Some(Delay { reason, action: None })
                }
                Progress::Unknown | Progress::Failed { .. } => None,
            })
        })
    }

    fn request_payment<'a>(
        &'a self,
        to: &'a Address,
        amount: Amount,
    ) -> Answer<'a, Option<PaymentRequest>> {
        Box::pin(async move { self.invoice(to, amount).await.map(Some) })
    }

    fn liquidity(&self) -> Answer<'_, Option<Liquidity>> {
        Box::pin(async move {
            let Status { node, fills, can_send, can_receive, .. } = self.status().await?;
            let Funds { total, in_channels, in_limbo, .. } = self.get("funds").await?;
            let liquidity =
                Liquidity { node, fills, total, in_channels, in_limbo, can_send, can_receive };
            Ok(Some(liquidity))
        })
    }

    fn holdings<'a>(
        &'a self,
        addresses: &'a [Address],
        _tokens: &'a Tokens,
        _items: &'a Items,
        _height: u64,
    ) -> Answer<'a, Option<Holdings>> {
        Box::pin(async move {
            let address = self.status().await?.wallet;
            let Funds { at, total, .. } = self.get("funds").await?;
            let held = Held {
                asset: self.network.native_asset(),
                amount: total,
                outpoint: None,
                confirmations: 1,
                address,
            };
            let held = Some(held).filter(|held| addresses.contains(&held.address));
            Ok(Some(Holdings { held: held.into_iter().collect(), ..Holdings::at(at) }))
        })
    }

    fn holdings_progress(&self) -> Answer<'_, Option<u8>> {
        Box::pin(async { Ok(Some(0)) })
    }
}
