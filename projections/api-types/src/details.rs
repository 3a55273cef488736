//! Rows with their related data, as `GET /…/{id}/details` returns them.

use crate::{
    APPROVAL, ATTEMPTS, AccountRow, AddressRow, AttemptRow, CellError, ClientRow, ENTRIES,
    EntryRow, HoldRow, PARTIAL_SIGNATURES, PartialSignatureRow, ProposalRow, REFUSALS, RefusalRow,
    Row, TRANSACTION, TransferRow, WalletRow,
    objects::{Approval, Transaction},
    typed::nested,
};
use serde::Deserialize;
use strongroom_domain::{Amount, SignerId, policy::Label};

/// A client with its accounts.
#[derive(Clone, Deserialize)]
pub struct ClientDetails {
    /// The client.
    pub client: ClientRow,
    /// Its newest accounts.
    pub accounts: Vec<AccountRow>,
}

/// An account with its holds and addresses.
#[derive(Clone, Deserialize)]
pub struct AccountDetails {
    /// The account.
    pub account: AccountRow,
    /// The funds that open transfers have locked.
    pub holds: Vec<HoldRow>,
    /// Its newest deposit addresses.
    pub addresses: Vec<AddressRow>,
}

/// A wallet with its addresses.
#[derive(Clone, Deserialize)]
pub struct WalletDetails {
    /// The wallet.
    pub wallet: WalletRow,
    /// Its newest addresses.
    pub addresses: Vec<AddressRow>,
}

/// A transfer with its history. Lists are oldest first.
#[derive(Clone, Deserialize)]
pub struct TransferDetails {
    /// The transfer.
    pub transaction: TransferRow,
    /// Its approval request, once that is opened.
    pub proposal: Option<ProposalRow>,
    /// Its on-chain transactions.
    pub attempts: Vec<AttemptRow>,
    /// Signers' refusals to sign an attempt.
    pub refusals: Vec<RefusalRow>,
    /// The signatures of a multisig wallet's cosigners.
    pub partial_signatures: Vec<PartialSignatureRow>,
    /// Who can sign the newest attempt of a multisig wallet.
    pub cosigners: Vec<CosignerStatus>,
    /// The events of the transfer, its proposal and its screening.
    pub entries: Vec<EntryRow>,
}

/// The public form of [`TransferDetails`], with API objects in place of the transfer's and the
/// proposal's rows.
#[derive(Clone, Deserialize)]
#[serde(try_from = "Row")]
pub struct TransactionDetails {
    /// The transaction.
    pub transaction: Transaction,
    /// What the policy called the destination when the transaction was requested.
    pub destination_label: Option<Label>,
    /// The number of the newest attempt.
    pub attempt: Option<u32>,
    /// What the gas station pays beyond its max fee.
    pub fee_subsidy: Option<Amount>,
    /// Its approval request, once that is opened.
    pub approval: Option<Approval>,
    /// Its on-chain transactions.
    pub attempts: Vec<AttemptRow>,
    /// Signers' refusals to sign an attempt.
    pub refusals: Vec<RefusalRow>,
    /// The signatures of a multisig wallet's cosigners.
    pub partial_signatures: Vec<PartialSignatureRow>,
    /// A multisig wallet's cosigners.
    pub cosigners: Vec<CosignerStatus>,
    /// The log entries about it.
    pub entries: Vec<EntryRow>,
}

impl TransactionDetails {
    /// The name of the field `cosigners`, which belongs to no projection.
    pub const COSIGNERS: &'static str = "cosigners";
}

impl TryFrom<Row> for TransactionDetails {
    type Error = CellError;

    /// The server names each field after its object, projection or column, and so does this.
    fn try_from(mut fields: Row) -> Result<Self, CellError> {
        Ok(Self {
            transaction: fields.take(TRANSACTION.name)?,
            destination_label: fields.cell(TransferRow::destination_label)?,
            attempt: fields.cell(TransferRow::attempt)?,
            fee_subsidy: fields.cell(TransferRow::fee_subsidy)?,
            approval: fields.take(APPROVAL.name)?,
            attempts: fields.take(ATTEMPTS.name)?,
            refusals: fields.take(REFUSALS.name)?,
            partial_signatures: fields.take(PARTIAL_SIGNATURES.name)?,
            cosigners: fields.take(Self::COSIGNERS)?,
            entries: fields.take(ENTRIES.name)?,
        })
    }
}

nested! {
    /// A cosigner of a multisig wallet's transfer.
    pub struct CosignerStatus {
        /// The cosigner's 1-based position in the wallet's descriptor.
        place: usize,
        /// The cosigner's name, if it isn't a signer.
        name: Option<Label> [example("vault-zurich")],
        /// The signer that holds the cosigner's key, if one does.
        signer: Option<SignerId>,
        /// Whether the cosigner has signed the newest attempt.
        signed: bool,
    }
}
