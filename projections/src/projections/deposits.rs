//! Deposits, from their first appearance in a block until they are credited.

use super::{
    accounts::{account_owner, change_disputed},
    attestations::{attest, attested_facts, unattested, voided_fact},
    daily_screenings,
    prices::{valuation, value_and_currency},
};
use crate::{
    AccountRow, ApplyError, Cells, DepositOriginKind, DepositRow, DepositState, LoggedEvent, Rows,
    ScreenedItem, cells,
};
use strongroom_domain::{
    AccountId, Amount, DepositId, Event, Stream, Txid,
    account::{AccountEvent, Restricted},
    attestation::AttestedFact,
    deposit::{DepositEvent as E, DepositOrigin, DepositSeen, HeldOutcome, SeenAgain},
    reconciliation::ReconciliationEvent,
};

pub(super) fn apply(
    rows: &Rows<'_, DepositRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    use DepositState as S;
    for (fact, observer) in attested_facts(logged.event) {
        if let AttestedFact::Deposit(id) = fact {
            attest(rows, &id, observer)?;
        }
    }
    if let Some(AttestedFact::DepositOrphaned(id)) = voided_fact(logged.event) {
        let is_opened =
            matches!(logged.event, Event::Reconciliation(ReconciliationEvent::ClaimRecorded(_)));
        return set_disputed(rows, id, is_opened);
    }
    if let Event::Account(AccountEvent::Restricted(restricted)) = logged.event {
        return change_outcome(rows, restricted, logged);
    }
    let (Stream::Deposit(id), Event::Deposit(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    if is_repetition(rows, id, event, logged)? {
        return Ok(());
    }
    let enter = |state| cells!(DepositRow { state, changed_at: logged.time });
    let with_depth = |confirmations| cells!(DepositRow { confirmations });
    let changes = match event {
        E::DepositSeen(seen) => {
            let row = cells!(DepositRow { deposit: id, seen_at: logged.time, disputed: false })
                .and(location(seen))
                .and(payment(rows, logged, seen)?);
            // The state may have pruned a reverted deposit with this ID.
            return rows.replace(&[&id], row.and(unattested()).and(enter(S::Confirming)));
        }
        E::QueuedForScreening(queued) => {
            enter(S::PendingScreening).and(with_depth(Some(queued.confirmations)))
        }
        E::Credited(credited) => enter(S::Credited).and(with_depth(Some(credited.confirmations))),
        E::Held(held) => enter(held_state(held.ending)).with(DepositRow::account, held.account),
        E::Reverted(_) => {
            set_disputed(rows, id, false)?;
            enter(S::Reverted).and(with_depth(None)).and(unattested())
        }
        E::SeenAgain(SeenAgain { seen }) => enter(S::Confirming).and(payment(rows, logged, seen)?),
    };
    rows.update(&[&id], changes)
}

const fn held_state(ending: HeldOutcome) -> DepositState {
    match ending {
        HeldOutcome::Returned => DepositState::Returned,
        HeldOutcome::Seized => DepositState::Seized,
    }
}

/// Follows a later decision that turns a deposit's return into a seizure, or the reverse.
fn change_outcome(
    rows: &Rows<'_, DepositRow>,
    restricted: &Restricted,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let (id, state) = (restricted.deposit, held_state(restricted.ending));
    let row = rows.get(&[&id])?;
    let before = row.get(DepositRow::state)?;
    if before == state || !matches!(before, DepositState::Returned | DepositState::Seized) {
        return Ok(());
    }
    // Once the deposit is paid out, a decision concerns only the remainder.
    let account = rows.table::<AccountRow>().get(&[&AccountId::held(id)])?;
    if account.get(AccountRow::total)? < row.get(DepositRow::amount)? {
        return Ok(());
    }
    let outcome = daily_screenings::held_outcome(restricted.ending);
    daily_screenings::count(&rows.table(), logged, ScreenedItem::Deposit, outcome)?;
    rows.update(&[&id], cells!(DepositRow { state, changed_at: logged.time }))
}

/// Returns whether the event repeats a credited deposit that the state has pruned. A compromised server
/// can report one again with other details, and revert that, without any evidence. No observer attests
/// it, so nothing is posted, and the row must keep the real deposit.
fn is_repetition(
    rows: &Rows<'_, DepositRow>,
    id: DepositId,
    event: &E,
    logged: &LoggedEvent<'_>,
) -> Result<bool, ApplyError> {
    use DepositState as S;
    let is_posting =
        |(_, event): &(Stream, Event)| matches!(event, Event::Account(AccountEvent::Posted(_)));
    if logged.entry_events.iter().any(is_posting)
        && !matches!(event, E::DepositSeen(_) | E::SeenAgain(_))
    {
        return Ok(false);
    }
    let Some(row) = rows.find(&[&id])? else { return Ok(false) };
    Ok(matches!(row.get(DepositRow::state)?, S::Credited | S::Returned | S::Seized))
}

/// Opens or ends the dispute of a deposit, and of its amount if an account has been credited with
/// it. No deposit is credited during a dispute, so its end finds the same account.
fn set_disputed(
    rows: &Rows<'_, DepositRow>,
    id: DepositId,
    disputed: bool,
) -> Result<(), ApplyError> {
    use DepositState as S;
    let row = rows.get(&[&id])?;
    if row.get(DepositRow::disputed)? == disputed {
        return Ok(());
    }
    if matches!(row.get(DepositRow::state)?, S::Credited | S::Returned | S::Seized) {
        let amount = row.get(DepositRow::amount)?;
        let change = if disputed { Amount::checked_add } else { Amount::checked_sub };
        change_disputed(rows, row.get(DepositRow::account)?, |sum| change(sum, amount))?;
    }
    rows.update(&[&id], cells!(DepositRow { disputed }))
}

/// Returns the origin and the locator, which is also split into a txid and an index.
fn location(seen: &DepositSeen) -> Cells<DepositRow> {
    let origin = match seen.origin {
        DepositOrigin::Payment => DepositOriginKind::Payment,
        DepositOrigin::Coinbase => DepositOriginKind::Coinbase,
        DepositOrigin::PegOut => DepositOriginKind::PegOut,
        DepositOrigin::Balance(_) => DepositOriginKind::Balance,
    };
    let mut parts = seen.locator.split([':', '#']).filter(|_| !seen.origin.is_balance());
    let txid = parts.next().map(Txid::from);
    let output_index = parts.next().and_then(|index| index.parse().ok());
    cells!(DepositRow { origin, locator: seen.locator.clone(), txid, output_index })
}

/// Returns the columns that can differ when a deposit reappears after a reorg.
fn payment(
    rows: &Rows<'_, DepositRow>,
    logged: &LoggedEvent<'_>,
    seen: &DepositSeen,
) -> Result<Cells<DepositRow>, ApplyError> {
    let priced = valuation(rows, seen.asset, seen.amount, logged.time)?;
    let (value, currency) = value_and_currency(priced);
    Ok(cells!(DepositRow {
        wallet: seen.wallet,
        account: seen.account,
        client: account_owner(rows, seen.account)?,
        address: seen.address.clone(),
        asset: seen.asset,
        amount: seen.amount,
        value,
        currency,
        block_height: seen.block.height,
        block_hash: seen.block.hash.clone(),
        source_addresses: seen.source_addresses.clone(),
    }))
}
