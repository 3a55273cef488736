//! A client of lnd's REST API. In its JSON, 64-bit numbers are strings, and bytes are base64. Decision 0057 has
//! responses as lnd gave them.

use crate::config::LndConfig;
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE},
};
use reqwest::{Client, Method, RequestBuilder, Response};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde::{
    Deserialize, Deserializer,
    de::{self, DeserializeOwned},
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, error::Error, time::Duration};
use strongroom_domain::{Address, Amount, wallet::OutPoint};
use strongroom_secrets::{SecretText, read_binary_secret};

/// The time limit for a response, except where lnd waits for other nodes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// gRPC's code for what lnd doesn't have.
const NOT_FOUND: u32 = 5;
/// The fee is chosen so that a Bitcoin transaction should be confirmed within so many blocks.
const CONFIRMATION_TARGET: &str = "3";
/// A payee can neither accept nor reject a payment for at most so many blocks, which take a week.
const MAX_LOCK_BLOCKS: u32 = 1_008;
/// How long a client can pay an invoice, in seconds.
const INVOICE_VALID_S: &str = "3600";

pub struct Lnd {
    http: Client,
    url: String,
    macaroon: SecretText,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LndError {
    /// Another attempt may succeed. What lnd was asked to do may have begun.
    #[error("lnd doesn't respond: {0}")]
    Unavailable(String),
    /// In lnd's words.
    #[error("lnd refuses: {message}")]
    Refused { code: u32, message: String },
}

#[derive(Debug, Deserialize)]
pub struct Info {
    pub version: String,
    pub identity_pubkey: Address,
    pub chains: Vec<Chain>,
}

#[derive(Debug, Deserialize)]
pub struct Chain {
    pub network: String,
}

#[derive(Debug, Deserialize)]
pub struct Payment {
    pub status: PaymentStatus,
    pub payment_preimage: String,
    pub value_msat: Amount,
    pub fee_msat: Amount,
    pub failure_reason: String,
    pub htlcs: Vec<Htlc>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum PaymentStatus {
    Succeeded,
    Failed,
    /// `INITIATED` or `IN_FLIGHT`.
    #[serde(other)]
    Open,
}

/// One attempt of lnd to send a part of a payment over a route.
#[derive(Debug, Deserialize)]
pub struct Htlc {
    pub status: PaymentStatus,
    pub route: Option<Route>,
    pub failure: Option<HtlcFailure>,
}

#[derive(Debug, Deserialize)]
pub struct Route {
    /// The Bitcoin block at which the attempt ends at the latest.
    pub total_time_lock: u32,
}

#[derive(Debug, Deserialize)]
pub struct HtlcFailure {
    pub code: String,
    /// The node on the route that reported it. 0 is ours.
    pub failure_source_index: u32,
}

#[derive(Debug, Deserialize)]
pub struct Invoice {
    pub state: InvoiceState,
    #[serde(deserialize_with = "hex_of_base64")]
    pub r_hash: String,
    #[serde(deserialize_with = "hex_of_base64")]
    pub r_preimage: String,
    pub amt_paid_msat: Amount,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum InvoiceState {
    Settled,
    Canceled,
    /// `OPEN`, or `ACCEPTED` while parts of the payment are missing.
    #[serde(other)]
    Open,
}

/// Amounts are in satoshis.
#[derive(Debug, Deserialize)]
pub struct Transaction {
    pub tx_hash: String,
    pub num_confirmations: u32,
    pub block_height: u32,
    pub total_fees: Amount,
    pub label: String,
    pub output_details: Vec<LndOutput>,
    #[serde(default, rename = "previous_outpoints")]
    inputs: Vec<Input>,
}

#[derive(Debug, Deserialize)]
struct Input {
    /// `<transaction id>:<output>`.
    outpoint: String,
    /// The node's own wallet had it.
    is_our_output: bool,
}

impl Transaction {
    /// The satoshis that it pays to the node's own wallet.
    pub fn received(&self) -> u128 {
        let outputs = self.output_details.iter().filter(|output| output.is_our_address);
        outputs.map(|output| output.amount.units()).fold(0, u128::saturating_add)
    }

    /// Returns `true` if it spends an output of that transaction, and nothing of the node's own wallet.
    pub fn sweeps(&self, txid: &str) -> bool {
        let is_output = |input: &Input| input.outpoint.split(':').next() == Some(txid);
        self.inputs.iter().any(is_output) && !self.inputs.iter().any(|input| input.is_our_output)
    }
}

#[derive(Debug, Deserialize)]
pub struct LndOutput {
    /// Empty if the output's script has no address.
    pub address: String,
    pub output_index: Amount,
    pub amount: Amount,
    pub is_our_address: bool,
}

/// A channel, also one that is being opened or closed. Amounts are in satoshis.
#[derive(Debug, Deserialize)]
pub struct Channel {
    #[serde(default)]
    pub active: bool,
    pub channel_point: String,
    capacity: Amount,
    local_balance: Amount,
    remote_balance: Amount,
    local_chan_reserve_sat: Amount,
    remote_chan_reserve_sat: Amount,
    #[serde(deserialize_with = "is_local")]
    initiator: bool,
    #[serde(default)]
    pending_htlcs: Vec<PendingHtlc>,
    #[serde(default)]
    pub memo: String,
}

#[derive(Debug, Deserialize)]
struct PendingHtlc {
    incoming: bool,
    amount: Amount,
}

#[derive(Debug, Deserialize)]
pub struct Pending {
    #[serde(rename = "pending_open_channels")]
    pub opening: Vec<Opening>,
    /// The closing transaction is unconfirmed.
    #[serde(rename = "waiting_close_channels")]
    pub closing: Vec<Closing>,
    /// Our part is locked for some time.
    #[serde(rename = "pending_force_closing_channels")]
    pub forced: Vec<Closing>,
}

#[derive(Debug, Deserialize)]
pub struct Opening {
    pub channel: Channel,
}

#[derive(Debug, Deserialize)]
pub struct Closing {
    pub channel: Channel,
    /// The satoshis that our transactions have still to fetch from the closed channel.
    pub limbo_balance: Amount,
    /// Empty until lnd knows it.
    pub closing_txid: String,
}

#[derive(Debug, Deserialize)]
pub struct Closed {
    pub channel_point: String,
    pub closing_tx_hash: String,
    pub settled_balance: Amount,
    pub time_locked_balance: Amount,
}

#[derive(Debug, Deserialize)]
pub struct Estimate {
    pub fee_sat: Amount,
    /// In satoshis per virtual byte.
    #[serde(rename = "sat_per_vbyte")]
    pub rate: Amount,
}

#[derive(Deserialize)]
struct Refusal {
    code: u32,
    message: String,
}

/// One part of a response: a line of JSON.
#[derive(Deserialize)]
struct Line<T> {
    result: Option<T>,
    error: Option<Refusal>,
}

/// A response that lnd sends in parts, each as soon as something happens.
pub struct ResponseParts {
    response: Response,
    unread: Vec<u8>,
}

fn unavailable(error: reqwest::Error) -> LndError {
    let error = error.without_url();
    // reqwest's own message names no cause.
    let causes = std::iter::successors::<&dyn Error, _>(Some(&error), |error| (*error).source());
    LndError::Unavailable(causes.map(ToString::to_string).collect::<Vec<_>>().join(": "))
}

fn unreadable(error: &serde_json::Error) -> LndError {
    LndError::Unavailable(format!("its response can't be read: {error}"))
}

fn field<T: DeserializeOwned>(response: &Value, name: &str) -> Result<T, LndError> {
    T::deserialize(response.get(name).unwrap_or(&Value::Null)).map_err(|error| unreadable(&error))
}

/// Turns lnd's error for something that it doesn't have into `None`.
fn none_if_missing<T>(response: Result<T, LndError>) -> Result<Option<T>, LndError> {
    match response {
        Ok(value) => Ok(Some(value)),
        Err(LndError::Refused { code: NOT_FOUND, .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

impl ResponseParts {
    /// Waits for the next part. `None` at the end.
    pub async fn read<T: DeserializeOwned>(&mut self) -> Result<Option<T>, LndError> {
        let line = loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                break self.unread.drain(..=end).collect::<Vec<_>>();
            }
            match self.response.chunk().await.map_err(unavailable)? {
                Some(part) => self.unread.extend_from_slice(&part),
                None if self.unread.is_empty() => return Ok(None),
                None => break std::mem::take(&mut self.unread),
            }
        };
        read_part(&line).map(Some)
    }
}

fn read_part<T: DeserializeOwned>(line: &[u8]) -> Result<T, LndError> {
    match serde_json::from_slice(line).map_err(|error| unreadable(&error))? {
        Line { result: Some(result), error: None } => Ok(result),
        Line { error: Some(Refusal { code, message }), .. } => {
            Err(LndError::Refused { code, message })
        }
        Line { result: None, error: None } => {
            Err(LndError::Unavailable("it responds with nothing".to_owned()))
        }
    }
}

impl Lnd {
    /// Doesn't connect yet, because lnd may be down.
    pub fn new(config: &LndConfig) -> Result<Self, Box<dyn Error>> {
        let file = &config.certificate_file;
        let certificate = CertificateDer::from_pem_file(file)
            .map_err(|error| format!("{}: {error}", file.display()))?;
        let http = strongroom_http::direct_builder()
            .use_preconfigured_tls(strongroom_transport::anonymous(certificate)?)
            .connect_timeout(RESPONSE_TIMEOUT)
            .build()?;
        let macaroon = read_binary_secret(&config.macaroon_file)?;
        let macaroon = SecretText::new(hex::encode(macaroon.expose()));
        Ok(Self { http, url: config.url.trim_end_matches('/').to_owned(), macaroon })
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.url));
        request.header("Grpc-Metadata-macaroon", self.macaroon.expose())
    }

    async fn send_json<T: DeserializeOwned>(&self, request: RequestBuilder) -> Result<T, LndError> {
        let response = request.timeout(RESPONSE_TIMEOUT).send().await.map_err(unavailable)?;
        let status = response.status();
        let bytes = response.bytes().await.map_err(unavailable)?;
        if status.is_success() {
            return serde_json::from_slice(&bytes).map_err(|error| unreadable(&error));
        }
        let Refusal { code, message } =
            serde_json::from_slice(&bytes).map_err(|error| unreadable(&error))?;
        Err(LndError::Refused { code, message })
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, LndError> {
        self.send_json(self.request(Method::GET, path)).await
    }

    /// Reads one field of a response.
    async fn get_field<T: DeserializeOwned>(&self, path: &str, name: &str) -> Result<T, LndError> {
        field(&self.get(path).await?, name)
    }

    async fn post(&self, path: &str, body: &Value) -> Result<Value, LndError> {
        self.send_json(self.request(Method::POST, path).json(body)).await
    }

    /// Sends a request whose response has parts. lnd sends nothing before the first part, so this can take as long.
    async fn parts(&self, request: RequestBuilder) -> Result<ResponseParts, LndError> {
        let response = request.send().await.map_err(unavailable)?;
        Ok(ResponseParts { response, unread: Vec::new() })
    }

    pub async fn info(&self) -> Result<Info, LndError> {
        self.get("/v1/getinfo").await
    }

    /// lnd's configuration.
    pub async fn settings(&self) -> Result<BTreeMap<String, String>, LndError> {
        self.get_field("/v1/getdebuginfo", "config").await
    }

    /// Makes a Bitcoin address of the node's own wallet.
    pub async fn new_address(&self) -> Result<Address, LndError> {
        self.get_field("/v1/newaddress?type=0", "address").await
    }

    /// Makes an invoice for this many satoshis.
    pub async fn make_invoice(&self, amount: Amount) -> Result<String, LndError> {
        let body = json!({ "value": amount, "expiry": INVOICE_VALID_S });
        field(&self.post("/v1/invoices", &body).await?, "payment_request")
    }

    /// `hash` is the payment hash in hex.
    pub async fn invoice(&self, hash: &str) -> Result<Option<Invoice>, LndError> {
        match self.get(&format!("/v1/invoice/{hash}")).await {
            // As long as lnd has never made an invoice, it responds with another code than `NOT_FOUND`.
            Err(LndError::Refused { message, .. }) if message.contains("no existing invoices") => {
                Ok(None)
            }
            response => none_if_missing(response),
        }
    }

    /// Succeeds also if the invoice was canceled before, and fails if it was paid.
    pub async fn cancel_invoice(&self, hash: &str) -> Result<(), LndError> {
        let hash = STANDARD.encode(hex::decode(hash).unwrap_or_default());
        self.post("/v2/invoices/cancel", &json!({ "payment_hash": hash })).await.map(drop)
    }

    /// Each invoice that is made or paid from now on.
    pub async fn invoices(&self) -> Result<ResponseParts, LndError> {
        self.parts(self.request(Method::GET, "/v1/invoices/subscribe")).await
    }

    /// The payment with this hash, as it is now.
    pub async fn payment(&self, hash: &str) -> Result<Option<Payment>, LndError> {
        let hash = URL_SAFE.encode(hex::decode(hash).unwrap_or_default());
        let request = self.request(Method::GET, &format!("/v2/router/track/{hash}"));
        let first = async {
            let first = self.parts(request.timeout(RESPONSE_TIMEOUT)).await?.read().await?;
            // While lnd stops, it can end a response before the first part.
            first.ok_or_else(|| LndError::Unavailable("it responds with nothing".to_owned()))
        };
        none_if_missing(first.await)
    }

    /// Pays an invoice, and returns when lnd has a result. lnd refuses if it pays or has paid this invoice.
    pub async fn pay(&self, invoice: &str, max_fee: Amount) -> Result<(), LndError> {
        // Without `no_inflight_updates`, the response's first part would come before there is a result.
        let body = json!({
            "payment_request": invoice,
            "timeout_seconds": 60,
            "fee_limit_msat": max_fee.units().saturating_mul(1_000).to_string(),
            "cltv_limit": MAX_LOCK_BLOCKS,
            "max_parts": 16,
            "no_inflight_updates": true,
        });
        let request = self.request(Method::POST, "/v2/router/send").json(&body);
        self.parts(request).await?.read::<Value>().await.map(drop)
    }

    /// The transactions of the node's own wallet since this block, and those that wait for one.
    pub async fn transactions(&self, since: u32) -> Result<Vec<Transaction>, LndError> {
        let path = format!("/v1/transactions?start_height={since}&end_height=-1");
        self.get_field(&path, "transactions").await
    }

    /// What a payment out of the node's own wallet costs.
    pub async fn estimate(&self, to: &Address, amount: Amount) -> Result<Estimate, LndError> {
        let payment = (format!("AddrToAmount[{to}]"), amount.to_string());
        let query = [payment, ("target_conf".to_owned(), CONFIRMATION_TARGET.to_owned())];
        self.send_json(self.request(Method::GET, "/v1/transactions/fee").query(&query)).await
    }

    /// The present fee rate, in satoshis per virtual byte.
    pub async fn fee_rate(&self) -> Result<Amount, LndError> {
        let path = format!("/v2/wallet/estimatefee/{CONFIRMATION_TARGET}");
        // The rate is per 1,000 units of weight, which are 250 virtual bytes.
        let sat_per_kw: Amount = self.get_field(&path, "sat_per_kw").await?;
        Ok(Amount::new(sat_per_kw.units().div_ceil(250)))
    }

    /// Pays a Bitcoin address. The transaction can be found by its `label`, also after a crash.
    pub async fn send_coins(
        &self,
        to: &Address,
        amount: Amount,
        rate: Amount,
        label: &str,
    ) -> Result<(), LndError> {
        let body = json!({ "addr": to, "amount": amount, "sat_per_vbyte": rate, "label": label });
        self.post("/v1/transactions", &body).await.map(drop)
    }

    /// Opens a channel. It can be found by its `memo`, also after a crash.
    pub async fn open_channel(
        &self,
        peer: &Address,
        amount: Amount,
        rate: Amount,
        memo: &str,
    ) -> Result<(), LndError> {
        let body = json!({
            "node_pubkey": STANDARD.encode(hex::decode(peer.as_str()).unwrap_or_default()),
            "local_funding_amount": amount,
            "private": false,
            "sat_per_vbyte": rate,
            "memo": memo,
        });
        self.post("/v1/channels", &body).await.map(drop)
    }

    /// Closes a channel together with its peer.
    pub async fn close_channel(&self, channel: &OutPoint, rate: Amount) -> Result<(), LndError> {
        let OutPoint { txid, vout } = channel;
        let path = format!("/v1/channels/{txid}/{vout}?sat_per_vbyte={rate}");
        let request = self.request(Method::DELETE, &path).timeout(RESPONSE_TIMEOUT);
        self.parts(request).await?.read::<Value>().await.map(drop)
    }

    pub async fn channels(&self) -> Result<Vec<Channel>, LndError> {
        self.get_field("/v1/channels", "channels").await
    }

    pub async fn pending_channels(&self) -> Result<Pending, LndError> {
        self.get("/v1/channels/pending").await
    }

    pub async fn closed_channels(&self) -> Result<Vec<Closed>, LndError> {
        self.get_field("/v1/channels/closed", "channels").await
    }

    /// What the node's own wallet has, also unconfirmed, in satoshis.
    pub async fn on_chain(&self) -> Result<Amount, LndError> {
        self.get_field("/v1/balance/blockchain", "total_balance").await
    }
}

impl Channel {
    /// Our part, in satoshis. The channel's funder pays for its transactions, so what the peer
    /// doesn't have is
    /// ours, also while a payment may still come back.
    pub fn own_balance(&self) -> u128 {
        let pending = |incoming| {
            let htlcs = self.pending_htlcs.iter().filter(|htlc| htlc.incoming == incoming);
            htlcs.fold(0_u128, |sum, htlc| sum.saturating_add(htlc.amount.units()))
        };
        if self.initiator {
            let peers = self.remote_balance.units().saturating_add(pending(true));
            self.capacity.units().saturating_sub(peers)
        } else {
            self.local_balance.units().saturating_add(pending(false))
        }
    }

    /// The satoshis that we can send. Each side of a channel must keep a reserve.
    pub fn can_send(&self) -> u128 {
        self.local_balance.units().saturating_sub(self.local_chan_reserve_sat.units())
    }

    /// The satoshis that the peer can send to us.
    pub fn can_receive(&self) -> u128 {
        self.remote_balance.units().saturating_sub(self.remote_chan_reserve_sat.units())
    }
}

fn hex_of_base64<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let text = String::deserialize(from)?;
    STANDARD.decode(text).map(hex::encode).map_err(de::Error::custom)
}

/// lnd writes a truth value for open channels, and a word for others.
fn is_local<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    let value = Value::deserialize(from)?;
    Ok(value == true || value == "INITIATOR_LOCAL")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_has_a_result_or_an_error() {
        let result = br#"{"result":{"status":"IN_FLIGHT"}}"#;
        assert_eq!(read_part::<Value>(result).unwrap()["status"], "IN_FLIGHT");
        let error = br#"{"error":{"code":5,"message":"payment isn't initiated","details":[]}}"#;
        assert_eq!(
            none_if_missing(read_part::<Payment>(error)).unwrap().map(|payment| payment.status),
            None
        );
        let error = br#"{"error":{"code":6,"message":"invoice is already paid","details":[]}}"#;
        let refused = LndError::Refused { code: 6, message: "invoice is already paid".to_owned() };
        assert_eq!(none_if_missing(read_part::<Payment>(error)).map(drop), Err(refused));
    }

    /// Responses of lnd 0.18.3-beta.rc3, without most members that the gate doesn't read. A payment of 70,001 satoshis
    /// is in flight on the first channel. The second has never been used, so its peer has no output.
    #[test]
    fn the_funder_of_a_channel_owns_what_the_peer_does_not() {
        for (channel, own_balance) in [
            (
                r#"{"active":true,"channel_point":"65:0","capacity":"1000000","local_balance":"876097",
                "remote_balance":"50001","commit_fee":"3241","initiator":true,"pending_htlcs":[{"incoming":false,
                "amount":"70001"}],"local_chan_reserve_sat":"10000","remote_chan_reserve_sat":"10000","memo":""}"#,
                949_999,
            ),
            (
                r#"{"channel_point":"65:0","capacity":"1000000","local_balance":"996530","remote_balance":"0",
                "local_chan_reserve_sat":"10000","remote_chan_reserve_sat":"10000",
                "initiator":"INITIATOR_LOCAL","memo":"order-1"}"#,
                1_000_000,
            ),
            (
                r#"{"active":true,"channel_point":"65:0","capacity":"1000000","local_balance":"120002",
                "remote_balance":"876527","commit_fee":"2811","initiator":false,"pending_htlcs":[],
                "local_chan_reserve_sat":"10000","remote_chan_reserve_sat":"10000","memo":""}"#,
                120_002,
            ),
        ] {
            let channel: Channel = serde_json::from_str(channel).unwrap();
            assert_eq!(channel.own_balance(), own_balance, "{channel:?}");
        }
    }

    #[test]
    fn bytes_are_read_as_hex() {
        let invoice =
            r#"{"state":"ACCEPTED","r_hash":"FldGnA==","r_preimage":"","amt_paid_msat":"0"}"#;
        let invoice: Invoice = serde_json::from_str(invoice).unwrap();
        assert_eq!((invoice.r_hash.as_str(), invoice.state), ("1657469c", InvoiceState::Open));
    }
}
