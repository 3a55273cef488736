//! Destinations: since when each has been on the allowlist, and what was paid to it.

use crate::{ApplyError, LoggedEvent, RowMisfit, Rows, TRANSFERS};
use serde_json::{Value, json};
use std::{collections::BTreeSet, fmt::Display};
use strongroom_domain::{
    Amount, Event, Stream, Timestamp, TransferId, policy::Policy, transfer::TransferEvent,
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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

fn insert_if_new(rows: &Rows<'_>, address: &str, network: &str) -> Result<(), ApplyError> {
    if rows.find(&[&address, &network])?.is_some() {
        return Ok(());
    }
    rows.insert(json!({
        "address": address, "network": network, "listed": false, "transfer_count": 0, "paid": {},
    }))
}

fn follow_policy(rows: &Rows<'_>, policy: &Policy, now: Timestamp) -> Result<(), ApplyError> {
    let mut query =
        rows.db().prepare_cached("SELECT address, network FROM destinations WHERE listed = 1")?;
    let mut dropped: BTreeSet<(String, String)> =
        query.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect::<Result<_, _>>()?;
    for destination in &policy.destinations {
        let address = destination.address.to_string();
        let network = destination.network.to_string();
        insert_if_new(rows, &address, &network)?;
        rows.change(&[&address, &network], |row| {
            let calls = json!(Some(&destination.calls).filter(|calls| !calls.is_empty()));
            if row.get("listed") == false || *row.get("calls") != calls {
                row.set("added_at", json!(now));
            }
            row.set("listed", true);
            row.set("label", json!(destination.label));
            row.set("calls", calls);
            Ok(())
        })?;
        dropped.remove(&(address, network));
    }
    for (address, network) in dropped {
        rows.update(&[&address, &network], json!({ "listed": false, "calls": null }))?;
    }
    Ok(())
}

/// Replaces a transfer's contribution to its destination's totals with `paid`, which is `None`
/// after a reorg.
fn count_payment(rows: &Rows<'_>, id: TransferId, paid: Option<Amount>) -> Result<(), ApplyError> {
    let transfer = rows.for_projection(&TRANSFERS).get(&[&id])?;
    // A transfer between our wallets has no client and no external payee.
    if transfer.get("client").is_null() {
        return Ok(());
    }
    let counted = transfer.text("paid").parse::<Amount>().ok();
    let counted = counted.filter(|_| transfer.text("state") == "confirmed");
    let address = transfer.text("destination");
    let network = transfer.text("network");
    insert_if_new(rows, address, network)?;
    let key: [&dyn Display; 2] = [&address, &network];
    rows.change(&key, |row| {
        let count = row.get("transfer_count").as_u64().ok_or(RowMisfit)?;
        let count = count.checked_add(u64::from(paid.is_some())).ok_or(RowMisfit)?;
        row.set(
            "transfer_count",
            count.checked_sub(u64::from(counted.is_some())).ok_or(RowMisfit)?,
        );
        let sums = row.0.get_mut("paid").and_then(Value::as_object_mut).ok_or(RowMisfit)?;
        let sum = sums.entry(transfer.text("asset")).or_insert_with(|| Value::from("0"));
        // The same funds can return and be paid out again, so this sum is unbounded. It saturates,
        // because an overflow must not halt the projections.
        let units =
            sum.as_str().ok_or(RowMisfit)?.parse::<Amount>().map_err(|_| RowMisfit)?.units();
        let units = units.saturating_sub(counted.map_or(0, Amount::units));
        *sum = json!(Amount::new(units.saturating_add(paid.map_or(0, Amount::units))));
        Ok(())
    })
}
