//! What signers sign with their identity keys.

use super::approval::escaped;
use crate::{
    Bytes, Digest, KeyId, LogId, PersonId, SignerId, Timestamp, TransferId, WalletId,
    key::{BackedUp, RecoveryDrilled},
    reserves::Epoch,
    signer::{Running, Visited},
};
use std::fmt::Write as _;

/// What a signer signs when it abstains from a transfer: it has signed no payment of it, and its
/// journal forbids it to do so later.
pub fn abstention(log: LogId, transfer: TransferId, signer: SignerId) -> String {
    format!(
        "Strongroom abstention, version 1\n\nI have signed no payment of this transfer, and never will. I may \
         sign its cancellation.\nLog: {log}\nTransfer: {transfer}\nSigner: {signer}\n"
    )
}

/// What a signer signs when it has stored its share of a new key.
pub fn confirmation(
    log: LogId,
    key: KeyId,
    signer: SignerId,
    public_key: &Bytes,
    public_package: &Bytes,
) -> String {
    format!(
        "Strongroom key confirmation, version 1\n\nLog: {log}\nKey: {key}\nSigner: {signer}\n\
         Public key: {public_key}\nPublic package: SHA-256 {}\n",
        Digest::of(public_package.as_slice())
    )
}

/// What a key signs to show that it can sign: SHA-256 of `strongroom/spend-proof/v1`, a zero byte
/// and this text. No chain has a transaction with such a digest.
pub fn spend_proof(log: LogId, key: KeyId, epoch: u32, public_key: &Bytes) -> String {
    format!(
        "Strongroom spend proof, version 1\n\nThis key can sign. It moves nothing.\nLog: {log}\n\
         Key: {key}\nShares: {epoch}\nPublic key: {public_key}\n"
    )
}

/// What a wallet's key signs in a proof of reserves, as a message in the form of its network.
/// Wallets of EVM networks show each `Name: value` as a field. `None` until the log has the
/// liabilities and a block.
pub fn reserve_proof(log: LogId, epoch: &Epoch, wallet: WalletId) -> Option<String> {
    let reserve = epoch.wallets.get(&wallet)?;
    let liabilities = epoch.liabilities()?;
    let block = reserve.block.as_ref()?;
    // No line break at the end, because people may paste the text elsewhere to verify the signature.
    Some(format!(
        "Strongroom reserve proof, version 1\n\nThis key can spend what the wallet holds. It moves nothing.\n\
         Log: {log}\nEpoch: {}\nLiabilities: {liabilities}\nWallet: {wallet}\nNetwork: {}\n\
         Block: {} {}",
        epoch.number,
        reserve.network,
        block.height,
        escaped(&block.hash)
    ))
}

/// What a signer signs when it has split its share among officers.
pub fn backup(log: LogId, key: KeyId, backed_up: &BackedUp) -> String {
    let BackedUp { signer, epoch, taken_at, threshold, officers, commitment, signature: _ } =
        backed_up;
    let mut text = format!(
        "Strongroom share backup, version 1\n\nLog: {log}\nKey: {key}\nSigner: {signer}\n\
         Shares: {epoch}\nTaken at: {taken_at}\nPieces needed: {threshold}\n{}",
        numbered_officers(officers)
    );
    // Writing to a String does not fail.
    for point in commitment {
        let _ = writeln!(text, "Commitment: {point}");
    }
    text
}

/// What a signer signs after a drill, in which officers' pieces gave its share.
pub fn drill(log: LogId, key: KeyId, drilled: &RecoveryDrilled) -> String {
    let RecoveryDrilled { signer, epoch, taken_at, officers, signature: _ } = drilled;
    format!(
        "Strongroom recovery drill, version 1\n\nThe pieces gave my share. Nothing was stored.\n\
         Log: {log}\nKey: {key}\nSigner: {signer}\nShares: {epoch}\nTaken at: {taken_at}\n{}",
        numbered_officers(officers)
    )
}

/// What an offline signer signs at the end of a visit.
pub fn visit(log: LogId, visited: &Visited) -> String {
    let Visited { signer, number, head, at, custodians, seal, running, answers, signature: _ } =
        visited;
    let mut text = format!(
        "Strongroom visit, version 1\n\nLog: {log}\nSigner: {signer}\nVisit: {number}\n\
         Read up to: entry {} with leaf {}\nAt: {at}\nSeal: {}\n{}",
        head.position,
        head.leaf,
        escaped(&seal.to_string()),
        running_lines(running)
    );
    // Writing to a String does not fail.
    for custodian in custodians {
        let _ = writeln!(text, "Custodian: {custodian}");
    }
    let answers = Digest::of(&serde_json::to_vec(answers).unwrap_or_default());
    let _ = writeln!(text, "Answers: SHA-256 {answers}");
    text
}

/// What a connected signer signs to say what it runs.
pub fn program(log: LogId, signer: SignerId, running: &Running, at: Timestamp) -> String {
    format!(
        "Strongroom program report, version 1\n\nLog: {log}\nSigner: {signer}\nAt: {at}\n{}",
        running_lines(running)
    )
}

fn running_lines(running: &Running) -> String {
    let Running { program, hsm } = running;
    // A label has no line breaks, so it can't add a line.
    let hsm = hsm.as_ref().map_or_else(String::new, |hsm| format!("HSM: {hsm}\n"));
    format!("Program: SHA-256 {program}\n{hsm}")
}

fn numbered_officers(officers: &[PersonId]) -> String {
    let mut text = String::new();
    for (number, officer) in (1_u16..).zip(officers) {
        let _ = writeln!(text, "Officer {number}: {officer}");
    }
    text
}

/// What a holder signs with its identity key, once it has stored its share of a new epoch.
pub fn epoch_confirmation(
    log: LogId,
    key: KeyId,
    epoch: u32,
    signer: SignerId,
    public_key: &Bytes,
    public_package: &Bytes,
) -> String {
    format!(
        "Strongroom epoch confirmation, version 1\n\nLog: {log}\nKey: {key}\nShares: {epoch}\n\
         Signer: {signer}\nPublic key: {public_key}\nPublic package: SHA-256 {}\n",
        Digest::of(public_package.as_slice())
    )
}
