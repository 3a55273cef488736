//! Extracts transfers of the native asset from the output of geth's `callTracer`.
//!
//! A frame's `value` doesn't prove a payment: `DELEGATECALL` and `CALLCODE` frames show value that
//! stays with the caller, and a frame without an error is still undone if an ancestor fails.

use super::{EthereumNode, block::address, quantity};
use crate::{NodeError, TraceGap, collector::ValueTransfer, error::ResponseError, hash::Hash};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{json, value::RawValue};
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};
use strongroom_domain::{Amount, BlockHash, Network, Txid};

const METHOD: &str = "debug_traceBlockByHash";
/// The longest that a block's other deposits wait for its trace.
const TIMEOUT: Duration = Duration::from_secs(15);
/// After this many timeouts in a row, no trace is requested for [`BREAKER_PAUSE`].
const MAX_TIMEOUTS: u32 = 3;
const BREAKER_PAUSE: Duration = Duration::from_mins(1);
/// "Method not found" and "method not supported" (EIP-1474).
const UNSUPPORTED: [i64; 2] = [-32_601, -32_004];
/// The EVM nests 1,024 calls below a transaction's own frame, and tracers also show the call that
/// exceeds that limit.
const MAX_DEPTH: usize = 1_026;

/// Each transaction's transfers of the native asset.
pub(super) type BlockTransfers = BTreeMap<Txid, Vec<ValueTransfer>>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TransactionTrace {
    tx_hash: Option<Hash<Txid>>,
    /// Absent if the tracer failed on this transaction, for example with a timeout.
    result: Option<Box<RawValue>>,
}

/// A circuit breaker for traces. Without it, a node whose tracer hangs would slow the scan to a few
/// blocks per [`TIMEOUT`], and so delay every other deposit.
#[derive(Default)]
pub(super) struct TraceBreaker(Mutex<Option<Timeouts>>);

/// The timeouts since the last timely response.
#[derive(Clone, Copy)]
struct Timeouts {
    count: u32,
    last: Instant,
}

impl TraceBreaker {
    fn is_open(&self, now: Instant) -> bool {
        let timeouts = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        timeouts.is_some_and(|Timeouts { count, last }| {
            count >= MAX_TIMEOUTS && now.duration_since(last) < BREAKER_PAUSE
        })
    }

    fn record(&self, started: Instant, ended: Instant) {
        let mut timeouts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let count = timeouts.map_or(1, |earlier| earlier.count.saturating_add(1));
        *timeouts =
            (ended.duration_since(started) >= TIMEOUT).then_some(Timeouts { count, last: ended });
    }
}

impl EthereumNode {
    /// Traces a block, and returns the transfers of the successful transactions in `wanted`. Each
    /// transaction is either complete or absent, in which case the gap gives the reason.
    pub(super) async fn traced_transfers(
        &self,
        block: &BlockHash,
        wanted: &[&Txid],
    ) -> (BlockTransfers, Option<TraceGap>) {
        let mut transfers = BlockTransfers::new();
        if wanted.is_empty() {
            return (transfers, None);
        }
        let traces = match self.fetch_traces(block).await {
            Ok(traces) => traces,
            Err(gap) => return (transfers, Some(gap)),
        };
        let mut gap = None;
        for &id in wanted {
            let trace = traces.get(id).ok_or(ResponseError::MissingTrace);
            match trace.and_then(|trace| parse(self.chain.network, trace.get())) {
                Ok(parsed) => drop(transfers.insert(id.clone(), parsed)),
                Err(error) => gap = Some(self.rpc.malformed(METHOD, &format!("{id}: {error}"))),
            }
        }
        (transfers, gap.map(TraceGap::Failed))
    }

    /// Fetches a block's traces by txid. Positions are unreliable, because some nodes omit system
    /// transactions.
    async fn fetch_traces(
        &self,
        block: &BlockHash,
    ) -> Result<BTreeMap<Txid, Box<RawValue>>, TraceGap> {
        if !self.traces {
            return Err(TraceGap::Disabled);
        }
        let started = Instant::now();
        if self.trace_breaker.is_open(started) {
            let reason = format!("{METHOD} keeps timing out, so tracing is paused");
            return Err(TraceGap::Failed(self.rpc.unavailable(reason)));
        }
        let params = json!([format!("0x{block}"), { "tracer": "callTracer" }]);
        let response = self.rpc.request_expensive(METHOD, params, TIMEOUT).await;
        self.trace_breaker.record(started, Instant::now());
        let traces: Vec<TransactionTrace> = match response {
            Err(error @ NodeError::Rejected { code, .. }) if UNSUPPORTED.contains(&code) => {
                return Err(TraceGap::Unsupported(error));
            }
            response => response.map_err(TraceGap::Failed)?,
        };
        Ok(traces.into_iter().filter_map(|trace| Some((trace.tx_hash?.0, trace.result?))).collect())
    }
}

/// A call frame whose closing brace hasn't been read yet. Its fields can come in any order.
#[derive(Default)]
struct OpenFrame<'a> {
    /// How many transfers preceded the frame. Later ones belong to its descendants.
    earlier_transfers: usize,
    opcode: Option<&'a str>,
    from: Option<&'a str>,
    to: Option<&'a str>,
    value: Option<&'a str>,
    has_failed: bool,
}

impl<'a> OpenFrame<'a> {
    /// Reads one field. Of `calls`, it reads only the opening bracket.
    fn read_field(&mut self, json: &mut JsonCursor<'a>) -> Result<(), ResponseError> {
        let name: &str = json.value()?;
        if !json.skip(':') {
            return Err(ResponseError::InvalidTrace);
        }
        match name {
            "type" => self.opcode = json.value()?,
            "from" => self.from = json.value()?,
            "to" => self.to = json.value()?,
            "value" => self.value = json.value()?,
            "error" => self.has_failed |= json.value::<Option<IgnoredAny>>()?.is_some(),
            "calls" if json.skip('[') => {}
            _ => {
                json.value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }

    /// Returns what the frame itself moved, given that it succeeded.
    fn transfer(&self, network: Network) -> Result<Option<ValueTransfer>, ResponseError> {
        let is_payment = matches!(self.opcode, Some("CALL" | "SELFDESTRUCT"));
        let moves_value = is_payment || matches!(self.opcode, Some("CREATE" | "CREATE2"));
        let Some(value) = self.value.filter(|_| moves_value) else { return Ok(None) };
        let wei = quantity::parse(value).ok_or(ResponseError::NotHex { field: "value" })?;
        if wei == 0 {
            return Ok(None);
        }
        let (from, to) = self.from.zip(self.to).ok_or(ResponseError::InvalidTrace)?;
        let amount = if is_payment { Amount::new(wei) } else { Amount::ZERO };
        Ok(Some(ValueTransfer { from: address(network, from)?, to: address(network, to)?, amount }))
    }
}

/// The unread part of a JSON document whose syntax has already been validated.
struct JsonCursor<'a>(&'a str);

impl<'a> JsonCursor<'a> {
    /// Consumes `punctuation` if it comes next.
    fn skip(&mut self, punctuation: char) -> bool {
        let rest = self.0.trim_start().strip_prefix(punctuation);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn value<T: Deserialize<'a>>(&mut self) -> Result<T, ResponseError> {
        let mut values = serde_json::Deserializer::from_str(self.0).into_iter();
        let value = values.next().and_then(Result::ok);
        self.0 = self.0.get(values.byte_offset()..).unwrap_or_default();
        value.ok_or(ResponseError::InvalidTrace)
    }
}

/// Returns the transfers below the top-level frame of a successful transaction.
///
/// Takes one pass with an explicit stack: `serde_json` stops at 128 levels, and parsing each level
/// separately would let an attacker make us read a large trace a thousand times.
fn parse(network: Network, trace: &str) -> Result<Vec<ValueTransfer>, ResponseError> {
    let mut json = JsonCursor(trace);
    let mut frames = Vec::new();
    let mut transfers = Vec::new();
    while frames.len() <= MAX_DEPTH {
        if json.skip('{') {
            frames.push(OpenFrame { earlier_transfers: transfers.len(), ..OpenFrame::default() });
        } else if json.skip('}') {
            // Without a `type`, this is the output of another tracer.
            let frame = frames.pop().filter(|frame| frame.opcode.is_some());
            let frame = frame.ok_or(ResponseError::InvalidTrace)?;
            match (frames.is_empty(), frame.has_failed) {
                (true, true) => return Err(ResponseError::TraceContradictsReceipt),
                (true, false) => return Ok(transfers),
                (false, true) => transfers.truncate(frame.earlier_transfers),
                (false, false) => transfers.extend(frame.transfer(network)?),
            }
        } else if !json.skip(',') && !json.skip(']') {
            frames.last_mut().ok_or(ResponseError::InvalidTrace)?.read_field(&mut json)?;
        }
    }
    Err(ResponseError::InvalidTrace)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a frame that shows 7 wei. `extra` has further fields, each after a comma.
    fn frame(opcode: &str, extra: &str) -> String {
        let [from, to] = [1, 2].map(|number| format!("0x{number:040x}"));
        format!(r#"{{ "from": "{from}", "to" : "{to}"{extra}, "value":"0x7", "type":"{opcode}" }}"#)
    }

    /// Sums the payments of a transaction with these calls, parsed as the client parses them.
    fn paid(calls: &str) -> Result<u128, ResponseError> {
        let root = frame("CALL", &format!(r#","calls":[{calls}]"#));
        let entry = format!(r#"{{"txHash":"{:064x}","result":{root}}}"#, 1);
        let trace: TransactionTrace = serde_json::from_str(&entry).unwrap();
        let transfers = parse(Network::ETHEREUM, trace.result.unwrap().get())?;
        Ok(transfers.iter().map(|transfer| transfer.amount.units()).sum())
    }

    #[test]
    fn repeated_timeouts_pause_tracing_until_a_trace_is_timely() {
        let (breaker, start) = (TraceBreaker::default(), Instant::now());
        let late = start + TIMEOUT;
        for _ in 0..MAX_TIMEOUTS {
            assert!(!breaker.is_open(late));
            breaker.record(start, late);
        }
        assert!(breaker.is_open(late) && !breaker.is_open(late + BREAKER_PAUSE));
        breaker.record(late, late);
        assert!(!breaker.is_open(late));
    }

    #[test]
    fn only_calls_and_self_destructs_pay() {
        for opcode in ["CALL", "SELFDESTRUCT"] {
            assert_eq!(paid(&frame(opcode, "")), Ok(7), "{opcode}");
        }
        for opcode in ["DELEGATECALL", "CALLCODE", "STATICCALL", "CREATE", "CREATE2", "INVALID"] {
            assert_eq!(paid(&frame(opcode, "")), Ok(0), "{opcode}");
        }
    }

    #[test]
    fn an_error_undoes_a_frames_descendants_but_not_its_siblings() {
        let call = frame("CALL", "");
        for extra in [
            format!(r#","error":"out of gas","calls":[{call}]"#),
            format!(r#","calls":[{call}],"error":"out of gas""#),
        ] {
            assert_eq!(paid(&format!("{call},{},{call}", frame("CALL", &extra))), Ok(14));
        }
        let unaffordable =
            format!(r#"{{"type":"CALL","value":"0x{}","error":"x"}}"#, "f".repeat(64));
        assert_eq!(paid(&format!("{unaffordable},{call}")), Ok(7));
    }

    #[test]
    fn other_fields_cannot_inject_a_frame() {
        let call = frame("CALL", "");
        let reason = json!(format!("\"}},{call}"));
        let extra = format!(
            r#","revertReason":{reason},"logs":[{call}],"gas":1,"calls":null,"error":null"#
        );
        assert_eq!(paid(&frame("CALL", &extra)), Ok(7));
    }

    #[test]
    fn calls_may_nest_as_deep_as_the_evm_allows() {
        let nested = |levels| {
            let opening = r#"{"type":"CALL","calls":["#.repeat(levels);
            paid(&format!("{opening}{}{}", frame("SELFDESTRUCT", ""), "]}".repeat(levels)))
        };
        assert_eq!(nested(1_024), Ok(7));
        assert_eq!(nested(100_000), Err(ResponseError::InvalidTrace));
    }

    #[test]
    fn a_malformed_trace_is_an_error_rather_than_empty() {
        let failed = frame("CALL", r#","error":"execution reverted""#);
        for trace in ["", "[]", "7", "{}", r#"{"structLogs":[]}"#, &failed] {
            assert!(parse(Network::ETHEREUM, trace).is_err(), "{trace}");
        }
        for calls in ["7", r#""type""#, "[]", r#"{"type":"CALL","value":"0x1"}"#] {
            assert_eq!(paid(calls), Err(ResponseError::InvalidTrace), "{calls}");
        }
    }
}
