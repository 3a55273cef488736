//! Converts outpoints between the log's text and Bitcoin's bytes.

use bitcoin::{OutPoint as BitcoinOutPoint, Txid as BitcoinTxid};
use strongroom_domain::wallet::OutPoint;

pub(super) fn from_bitcoin(outpoint: BitcoinOutPoint) -> OutPoint {
    OutPoint { txid: outpoint.txid.to_string().into(), vout: outpoint.vout }
}

/// `None` if the transaction id is not in its canonical spelling.
pub(super) fn to_bitcoin(outpoint: &OutPoint) -> Option<BitcoinOutPoint> {
    let txid: BitcoinTxid = outpoint.txid.as_str().parse().ok()?;
    (txid.to_string() == outpoint.txid.as_str())
        .then_some(BitcoinOutPoint { txid, vout: outpoint.vout })
}
