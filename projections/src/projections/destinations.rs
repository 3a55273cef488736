//! Destinations: since when each has been on the allowlist, and what was paid to it.

use crate::{ApplyError, DestinationRow, LoggedEvent, Rows, TransferRow, TransferState, cells};
use std::collections::BTreeSet;
use strongroom_domain::{
    Address, Amount, AssetAmounts, Event, Network, Stream, Timestamp, TransferId, policy::Policy,
    transfer::TransferEvent,
};

pub(super) fn apply(
    rows: &Rows<'_, DestinationRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    if let Some((policy, ..)) = super::policies::new_policy(logged.event) {
        return follow_policy(rows, policy, logged.time);
    }
    let (Stream::Transfer(id), Event::Transfer(event)) = (logged.stream, logged.event) else {
        return Ok(());
    };
    if let TransferEvent::Confirmed(confirmed) = event {
        count_payment(rows, id, Some(confirmed.paid))
    } else if let TransferEvent::Reverted(_) = event {
        count_payment(rows, id, None)
    } else {
        Ok(())
    }
}

fn insert_if_new(
    rows: &Rows<'_, DestinationRow>,
    address: &Address,
    network: Network,
) -> Result<(), ApplyError> {
    if rows.find(&[&address, &network])?.is_some() {
        return Ok(());
    }
    rows.insert(cells!(DestinationRow {
        address: address.clone(),
        network,
        listed: false,
        transfer_count: 0,
        paid: AssetAmounts::new()
    }))
}

/// Updates the rows to match the allowlist of a new policy. `added_at` restarts if an address is
/// newly listed, or its permitted calls have changed.
fn follow_policy(
    rows: &Rows<'_, DestinationRow>,
    policy: &Policy,
    now: Timestamp,
) -> Result<(), ApplyError> {
    let mut query =
        rows.db().prepare_cached("SELECT address, network FROM destinations WHERE listed = 1")?;
    let mut dropped: BTreeSet<(String, String)> =
        query.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect::<Result<_, _>>()?;
    for destination in &policy.destinations {
        let (address, network) = (&destination.address, destination.network);
        insert_if_new(rows, address, network)?;
        rows.change(&[address, &network], |row| {
            let calls = Some(destination.calls.clone()).filter(|calls| !calls.is_empty());
            if !row.get(DestinationRow::listed)? || row.get(DestinationRow::calls)? != calls {
                row.set(DestinationRow::added_at, Some(now));
            }
            row.set(DestinationRow::listed, true);
            row.set(DestinationRow::label, Some(destination.label.clone()));
            row.set(DestinationRow::calls, calls);
            Ok(())
        })?;
        dropped.remove(&(address.to_string(), network.to_string()));
    }
    for (address, network) in dropped {
        rows.update(&[&address, &network], cells!(DestinationRow { listed: false, calls: None }))?;
    }
    Ok(())
}

/// Replaces a transfer's contribution to its destination's totals with `paid`, which is `None`
/// after a reorg.
fn count_payment(
    rows: &Rows<'_, DestinationRow>,
    id: TransferId,
    paid: Option<Amount>,
) -> Result<(), ApplyError> {
    let transfer = rows.table::<TransferRow>().get(&[&id])?;
    // A batch counts through its members, and a transfer between our wallets has no payee.
    if transfer.get(TransferRow::client)?.is_none()
        || transfer.get(TransferRow::to_wallet)?.is_some()
    {
        return Ok(());
    }
    let was_confirmed = transfer.get(TransferRow::state)? == TransferState::Confirmed;
    let counted = transfer.get(TransferRow::paid)?.filter(|_| was_confirmed);
    let address = transfer.get(TransferRow::destination)?;
    let network = transfer.get(TransferRow::network)?;
    let asset = transfer.get(TransferRow::asset)?;
    insert_if_new(rows, &address, network)?;
    rows.change(&[&address, &network], |row| {
        row.modify(DestinationRow::transfer_count, |count| {
            count.checked_add(paid.is_some().into())?.checked_sub(counted.is_some().into())
        })?;
        row.modify(DestinationRow::paid, |mut sums| {
            // The same funds can return and be paid out again, so this sum is unbounded. It
            // saturates, because an overflow must not halt the projections.
            let sum = sums.entry(asset).or_default();
            *sum = sum.saturating_sub(counted.unwrap_or(Amount::ZERO));
            *sum = sum.saturating_add(paid.unwrap_or(Amount::ZERO));
            Some(sums)
        })
    })
}
