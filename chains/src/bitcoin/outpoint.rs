//! Converts between the event log's outpoints, whose txid is a string, and the `bitcoin` crate's.

use bitcoin::{OutPoint as BitcoinOutPoint, Txid as BitcoinTxid};
use strongroom_domain::wallet::OutPoint;

pub(super) fn from_bitcoin(outpoint: BitcoinOutPoint) -> OutPoint {
    OutPoint { txid: outpoint.txid.to_string().into(), vout: outpoint.vout }
}

/// Returns `None` unless the txid is in canonical form (lowercase hex).
pub(super) fn to_bitcoin(outpoint: &OutPoint) -> Option<BitcoinOutPoint> {
    let txid: BitcoinTxid = outpoint.txid.as_str().parse().ok()?;
    (txid.to_string() == outpoint.txid.as_str())
        .then_some(BitcoinOutPoint { txid, vout: outpoint.vout })
}
