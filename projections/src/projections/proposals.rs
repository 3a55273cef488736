//! Proposals (approval requests in the API) and their votes.

use crate::{
    AccountRow, ApplyError, ApprovalState, BookTransferSize, Cells, DepositRow, LoggedEvent,
    ProposalRow, Rows, TransferRow, VoteRow, cells,
};
use std::collections::BTreeMap;
use strongroom_domain::{
    AssetAmounts, Bytes, Command, DepositId, Event, Stream, TransferId, UserId,
    approval_message::Vote,
    proposal::{
        Approved, BookTransfer, HoldDeposit, Opened, ProposalEvent as E, ProposedScreening,
        RejectionRecorded, Subject,
    },
    reason::FiatAmount,
    reasons,
    screening::ScreeningSubject,
};

pub(super) fn apply(
    rows: &Rows<'_, ProposalRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let (Stream::Proposal(id), Event::Proposal(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let close = |state, reason| {
        let closed = cells!(ProposalRow { state, reason, changed_at: logged.time });
        rows.update(&[&id], closed)
    };
    match event {
        E::Opened(opened) => {
            let row = cells!(ProposalRow {
                proposal: id,
                leaf: logged.head.leaf,
                leaf_position: logged.head.position.get(),
                opened_at: logged.time,
                kind: opened.subject.name().to_owned(),
                subject: shortened(&opened.subject),
                initiator: opened.initiator,
                book_transfer: book_transfer_size(rows, &opened.subject)?,
                policy_version: opened.policy_version,
                approvals_needed: opened.quorums.approvals() as u64,
                group: opened.quorums.users().into_iter().collect(),
                quorums: opened.quorums.clone(),
                delay_s: opened.delay_s,
                expires_at: opened.expires_at,
                state: ApprovalState::Pending,
                vote_count: 0,
                changed_at: logged.time
            });
            // The row may exist already: a transfer's proposal opens only after screening, and by
            // then the state may have pruned an earlier proposal with the same ID.
            rows.replace(&[&id], row.and(subject_columns(rows, opened)?))
        }
        E::Approved(_) | E::RejectionRecorded(_) => rows.change(&[&id], |row| {
            row.modify(ProposalRow::vote_count, |count| count.checked_add(1))
        }),
        // No approval was ever requested.
        E::Blocked(_) => Ok(()),
        E::QuorumReached(_) => close(ApprovalState::Approved, None),
        E::Extended(extended) => {
            rows.update(&[&id], cells!(ProposalRow { expires_at: extended.until }))
        }
        E::Vetoed(vetoed) => {
            close(ApprovalState::Vetoed, Some(reasons::vetoed_by_security_officer(vetoed.user)))
        }
        E::Rejected(_) => close(ApprovalState::Rejected, None),
        E::Expired(_) => close(ApprovalState::Expired, None),
        E::Canceled(_) => close(ApprovalState::Canceled, None),
        E::Fulfilled(_) => close(ApprovalState::Completed, None),
        E::Voided(voided) => close(ApprovalState::Failed, Some(voided.reason.clone())),
    }
}

/// Denormalizes the columns that lists filter and sort by, because an index can't span tables.
fn subject_columns(
    rows: &Rows<'_, ProposalRow>,
    opened: &Opened,
) -> Result<Cells<ProposalRow>, ApplyError> {
    use ScreeningSubject::{Deposit, Transfer};
    if let Subject::Transfer(proposed) = &opened.subject {
        let id = proposed.intent.transfer;
        Ok(transfer_columns(rows, id)?.with(ProposalRow::transaction, Some(id)))
    } else if let Subject::Screening(ProposedScreening { about: Transfer(id), .. }) = opened.subject
    {
        transfer_columns(rows, id)
    } else if let Subject::Screening(ProposedScreening { about: Deposit(id), .. })
    | Subject::HoldDeposit(HoldDeposit { deposit: id, .. }) = opened.subject
    {
        deposit_columns(rows, id)
    } else if let Subject::BookTransfer(order) = &opened.subject {
        book_transfer_columns(rows, order, opened.value.clone())
    } else {
        Ok(Cells::default())
    }
}

fn deposit_columns(
    rows: &Rows<'_, ProposalRow>,
    id: DepositId,
) -> Result<Cells<ProposalRow>, ApplyError> {
    let Some(deposit) = rows.table::<DepositRow>().find(&[&id])? else {
        return Ok(Cells::default());
    };
    Ok(cells!(ProposalRow {
        client: Some(deposit.get(DepositRow::client)?),
        asset: Some(deposit.get(DepositRow::asset)?),
        amount: Some(deposit.get(DepositRow::amount)?),
        value: deposit.get(DepositRow::value)?,
        currency: deposit.get(DepositRow::currency)?
    }))
}

/// The client, asset and amount are set only if the book transfer debits a single account.
fn book_transfer_columns(
    rows: &Rows<'_, ProposalRow>,
    order: &BookTransfer,
    value: Option<FiatAmount>,
) -> Result<Cells<ProposalRow>, ApplyError> {
    let (value, currency) = value.map(|value| (value.minor_units, value.currency)).unzip();
    let columns =
        cells!(ProposalRow { external_id: Some(order.external_id.clone()), value, currency });
    let Some((id, amount)) = order.from.first_key_value().filter(|_| order.from.len() == 1) else {
        return Ok(columns);
    };
    let account = rows.table::<AccountRow>().get(&[id])?;
    Ok(columns.and(cells!(ProposalRow {
        client: Some(account.get(AccountRow::client)?),
        asset: Some(account.get(AccountRow::asset)?),
        amount: Some(*amount)
    })))
}

fn transfer_columns(
    rows: &Rows<'_, ProposalRow>,
    id: TransferId,
) -> Result<Cells<ProposalRow>, ApplyError> {
    let Some(transfer) = rows.table::<TransferRow>().find(&[&id])? else {
        return Ok(Cells::default());
    };
    Ok(cells!(ProposalRow {
        client: transfer.get(TransferRow::client)?,
        wallet: Some(transfer.get(TransferRow::wallet)?),
        asset: Some(transfer.get(TransferRow::asset)?),
        amount: Some(transfer.get(TransferRow::amount)?),
        value: transfer.get(TransferRow::value)?,
        currency: transfer.get(TransferRow::currency)?,
        destination: Some(transfer.get(TransferRow::destination)?),
        external_id: transfer.get(TransferRow::external_id)?
    }))
}

/// Omits the accounts of a large book transfer, to keep lists small. The result is still a valid
/// [`Subject`].
fn shortened(subject: &Subject) -> Subject {
    if let Subject::BookTransfer(book_transfer) = subject
        && book_transfer.accounts() > BookTransfer::MAX_LISTED
    {
        let order =
            BookTransfer { from: BTreeMap::new(), to: BTreeMap::new(), ..book_transfer.clone() };
        return Subject::BookTransfer(order);
    }
    subject.clone()
}

/// Returns the `book_transfer` column. Both sides have the same totals, so only one is summed.
fn book_transfer_size(
    rows: &Rows<'_, ProposalRow>,
    subject: &Subject,
) -> Result<Option<BookTransferSize>, ApplyError> {
    let Subject::BookTransfer(book_transfer) = subject else { return Ok(None) };
    let overflow =
        || ApplyError::Misfit("a book transfer moves more than 2^128 base units".to_owned());
    let mut sums = AssetAmounts::new();
    for (id, amount) in &book_transfer.from {
        let account = rows.table::<AccountRow>().get(&[id])?;
        let sum = sums.entry(account.get(AccountRow::asset)?).or_default();
        *sum = sum.checked_add(*amount).ok_or_else(overflow)?;
    }
    Ok(Some(BookTransferSize { accounts: book_transfer.accounts(), sums }))
}

pub(super) fn apply_vote(
    rows: &Rows<'_, VoteRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let (Stream::Proposal(id), Event::Proposal(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    let bulk_size = if let Command::BulkApprove { proposals, .. } = logged.command {
        Some(proposals.len())
    } else {
        None
    };
    let insert =
        |vote: Vote, approver: UserId, auto_approver: bool, key: &Bytes, signature: &Bytes| {
            rows.insert(cells!(VoteRow {
                proposal: id,
                voted_at: logged.time,
                vote,
                approver,
                auto_approver,
                key: key.clone(),
                signature: signature.clone(),
                bulk_size
            }))
        };
    if let E::Approved(approved @ Approved { approver, auto_approver, key, .. }) = event {
        let unsigned = || ApplyError::Misfit("an approval has no signature".to_owned());
        let evidence = approved.evidence_in(logged.command).ok_or_else(unsigned)?;
        insert(Vote::Approve, *approver, *auto_approver, key, evidence.signature())
    } else if let E::RejectionRecorded(RejectionRecorded {
        approver,
        auto_approver,
        key,
        evidence,
        ..
    }) = event
    {
        insert(Vote::Reject, *approver, *auto_approver, key, evidence.signature())
    } else {
        Ok(())
    }
}
