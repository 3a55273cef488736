//! The [`ChainNode`] client for Lightning.
//!
//! It talks to the *gate* (`strongroom-lightning-gate`), the service in front of our own Lightning
//! node, which executes signed instructions (*orders* in its API). The gate numbers and signs
//! its events, such as a payment received or an instruction completed. This client presents each
//! event as a block, and each instruction as a transaction. Events are numbered from 1, so height 0
//! is a synthetic, empty genesis block ([`genesis_block`]).

use crate::{
    AttemptQuery, BroadcastOutcome, ChainNode, Endpoint, FoundTransaction, NodeError,
    RejectionReason, ScanScope, TransactionStatus,
    collector::PaymentCollector,
    port::{GateCredentials, IsOurs, Liquidity, OnChainBalances, PendingReason, ScannedBlock},
    transport::{ChainIdCheck, RpcStyle, Transport},
    verdict::Verdict,
};
use async_trait::async_trait;
use serde::de::DeserializeOwned;
use serde_json::json;
use strongroom_chains::{
    self as chains, Estimate, Payment, SignedTx,
    lightning::{
        LightningTxParams,
        gate::{
            CreatedInvoice, FailureRequest, GateFunds, GateInfo, GateStatus, InstructionFailure,
            InstructionProgress, InvoiceRequest,
        },
    },
};
use strongroom_domain::{
    Address, Amount, BlockHash, Bytes, Network, PaymentRequest, Priority, Tokens, TransferId, Txid,
    deposit::BlockRef,
    gate::{GateDeposit, GateEvent, GateEventKind, SignedGateEvent, genesis_block},
};

/// An HTTP client for the Lightning gate.
pub struct LightningNode {
    rpc: Transport,
    network: Network,
}

impl LightningNode {
    /// Creates the client without connecting, so that the server can start while the gate is down.
    pub fn new(endpoint: Endpoint, network: Network) -> Result<Self, NodeError> {
        let chain_id_check = ChainIdCheck {
            method: "status",
            params: json!({}),
            read: |status| Some(status.get("chain")?.as_str()?.to_owned()),
            expected: network.reference().to_owned(),
        };
        let rpc = Transport::new(endpoint, RpcStyle::Get, vec![chain_id_check])?;
        Ok(Self { rpc, network })
    }

    /// Fetches the gate's status, and verifies that it is still on the configured network.
    async fn status(&self) -> Result<GateStatus, NodeError> {
        let status: GateStatus = self.get("status").await?;
        self.rpc.expect_chain(self.network.reference(), &status.chain)?;
        Ok(status)
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, NodeError> {
        self.rpc.request(path, json!({})).await
    }

    async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        kind: &'static str,
        body: Vec<u8>,
    ) -> Result<T, NodeError> {
        let (code, response) = self.rpc.post(path, kind, body).await?;
        if code != 200 {
            return Err(self.rpc.rejected(path, code.into(), &String::from_utf8_lossy(&response)));
        }
        serde_json::from_slice(&response)
            .map_err(|error| self.rpc.malformed(path, &error.to_string()))
    }

    /// Fetches the event with this number. Returns `None` if it hasn't occurred yet.
    async fn event(&self, number: u64) -> Result<Option<GateEvent>, NodeError> {
        if number > self.status().await?.last.height {
            return Ok(None);
        }
        Ok(self.gate_event(number).await?.map(|signed| signed.event))
    }

    /// Maps an instruction's progress to a transaction status.
    async fn progress(&self, id: &Txid) -> Result<TransactionStatus, NodeError> {
        Ok(match self.get(&format!("orders/{id}")).await? {
            // A failed instruction has had no effect, and can be resubmitted.
            InstructionProgress::Unknown | InstructionProgress::Failed { .. } => {
                TransactionStatus::Unknown
            }
            InstructionProgress::Pending { .. } => TransactionStatus::InMempool,
            InstructionProgress::Done { at, cost } => {
                TransactionStatus::in_block(at, self.status().await?.last.height, true, Some(cost))
            }
        })
    }

    /// Has the gate create an invoice, and verifies that it is valid and for `amount`.
    async fn invoice(&self, to: &Address, amount: Amount) -> Result<PaymentRequest, NodeError> {
        const METHOD: &str = "invoices";
        let body = json!(InvoiceRequest { to: to.clone(), amount }).to_string().into_bytes();
        let invoice: CreatedInvoice = self.post(METHOD, "application/json", body).await?;
        let read = chains::payable(self.network, &invoice.invoice);
        let requested_payment =
            read.map_err(|error| self.rpc.malformed(METHOD, &error.to_string()))?.requested_payment;
        match requested_payment {
            Some((request, invoiced)) if invoiced == amount => Ok(request),
            _ => Err(self.rpc.malformed(METHOD, "its invoice is for another amount")),
        }
    }
}

#[async_trait]
impl ChainNode for LightningNode {
    async fn version(&self) -> Result<Option<String>, NodeError> {
        let GateInfo { version, lnd_version, .. } = self.get("info").await?;
        Ok(Some(format!("{version}+lnd-{lnd_version}")))
    }

    async fn gate_credentials(&self) -> Result<Option<GateCredentials>, NodeError> {
        let GateInfo { lnd_certificate, macaroon_expires_at, .. } = self.get("info").await?;
        Ok(Some(GateCredentials { certificate: lnd_certificate, macaroon_expires_at }))
    }

    async fn tip(&self) -> Result<BlockRef, NodeError> {
        Ok(self.status().await?.last)
    }

    async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        if height == 0 {
            return Ok(Some(genesis_block().hash));
        }
        Ok(self.event(height).await?.map(|event| event.at.hash))
    }

    async fn block(
        &self,
        height: u64,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        let mut payments = PaymentCollector::new(self.network, tokens, is_ours);
        if height == 0 {
            return Ok(Some(payments.into_block(genesis_block(), None)));
        }
        let Some(event) = self.event(height).await? else { return Ok(None) };
        // `locator` identifies the deposit uniquely: it is the payment hash, or `txid:vout` for
        // an on-chain payment to the node.
        if let GateEventKind::Received(GateDeposit { to, amount, locator }) = event.kind
            && (payments.is_ours)(&to)
        {
            // A Lightning payment doesn't identify its payer.
            payments.add(Payment { asset: self.network.native_asset(), to, amount }, locator, None);
        }
        Ok(Some(payments.into_block(event.at, Some(event.previous))))
    }

    async fn tx_params(&self, _priority: Priority) -> Result<chains::TxParams, NodeError> {
        let GateStatus { now, .. } = self.status().await?;
        Ok(chains::TxParams::new(&LightningTxParams { now }))
    }

    async fn estimate(&self, _: &Address, _: &Payment, _: &Tokens) -> Result<Estimate, NodeError> {
        // Only an attempt to pay shows whether a route exists.
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn simulate(&self, _: &Bytes) -> Result<Estimate, NodeError> {
        // The gate has no dry run.
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn submit(&self, signed: &SignedTx, _since: u64) -> Result<BroadcastOutcome, NodeError> {
        let body = signed.raw.as_slice().to_vec();
        Ok(match self.post("orders", "application/octet-stream", body).await? {
            InstructionProgress::Pending { .. } | InstructionProgress::Done { .. } => {
                BroadcastOutcome::Accepted
            }
            InstructionProgress::Failed { reason, message } => {
                let reason = match reason {
                    InstructionFailure::Expired => RejectionReason::Expired,
                    InstructionFailure::Capacity | InstructionFailure::NoRoute => {
                        RejectionReason::Undeliverable
                    }
                    InstructionFailure::Invalid => RejectionReason::Invalid,
                };
                Verdict::Rejected(reason).with_message(&message)
            }
            InstructionProgress::Unknown => {
                return Err(self.rpc.malformed("orders", "it has lost the order"));
            }
        })
    }

    async fn status(&self, id: &Txid, _since: u64) -> Result<TransactionStatus, NodeError> {
        self.progress(id).await
    }

    async fn find_attempt(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        let Some(id) = &query.id else { return Ok(None) };
        let signed: Option<Bytes> = self.get(&format!("orders/{id}/signed")).await?;
        Ok(signed.map(FoundTransaction::Raw))
    }

    async fn waits_for(&self, id: &Txid) -> Result<Option<PendingReason>, NodeError> {
        Ok(match self.get(&format!("orders/{id}")).await? {
            InstructionProgress::Pending { waits_for: reason, action } => {
                Some(PendingReason { reason, action })
            }
            InstructionProgress::Done { .. } => {
                // The gate has completed the instruction. The transfer remains pending only
                // until the server records its confirmation in the event log.
                let reason = "the node has done it, and the log notes it next".to_owned();
                Some(PendingReason { reason, action: None })
            }
            InstructionProgress::Unknown | InstructionProgress::Failed { .. } => None,
        })
    }

    async fn request_payment(
        &self,
        to: &Address,
        amount: Amount,
    ) -> Result<Option<PaymentRequest>, NodeError> {
        self.invoice(to, amount).await.map(Some)
    }

    async fn gate_event(&self, number: u64) -> Result<Option<SignedGateEvent>, NodeError> {
        let path = format!("events/{number}");
        let signed: SignedGateEvent = self.get(&path).await?;
        self.rpc.expect_height(&path, number, signed.event.at.height)?;
        Ok(Some(signed))
    }

    async fn fail_transfer(&self, transfer: TransferId, after: u64) -> Result<(), NodeError> {
        let body = json!(FailureRequest { transfer, after }).to_string().into_bytes();
        self.post::<BlockRef>("failures", "application/json", body).await.map(drop)
    }

    async fn liquidity(&self) -> Result<Option<Liquidity>, NodeError> {
        let GateStatus { node, funding, can_send, can_receive, .. } = self.status().await?;
        let GateFunds { total, in_channels, in_limbo, .. } = self.get("funds").await?;
        let liquidity =
            Liquidity { node, funding, total, in_channels, in_limbo, can_send, can_receive };
        Ok(Some(liquidity))
    }

    async fn on_chain_balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        let address = self.status().await?.wallet;
        let GateFunds { at, total, .. } = self.get("funds").await?;
        let mut on_chain_balances = OnChainBalances::at(at);
        if scope.addresses.contains(&address) {
            on_chain_balances.add(&address, self.network.native_asset(), Some(total));
        }
        Ok(Some(on_chain_balances))
    }

    async fn balances_progress(&self) -> Result<Option<u8>, NodeError> {
        // `on_chain_balances` makes just two requests, so there is no progress to measure. `None`
        // would mean that no scan is running, and the caller would soon stop waiting for the
        // result.
        Ok(Some(0))
    }
}
