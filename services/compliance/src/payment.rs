//! A uniform view of a transfer or deposit in the log, shared by screening, the Travel Rule and the
//! console.

use crate::private::GENERAL;
use strongroom_domain::{
    Address, Amount, Asset, ClientId, Network, State, Stream, screening::ScreeningSubject,
    transfer::Transfer,
};
use strongroom_worker::Wakeup;
use uuid::Uuid;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Payment {
    pub(crate) client: ClientId,
    pub(crate) network: Network,
    /// The receiving address.
    pub(crate) address: Address,
    pub(crate) asset: Asset,
    pub(crate) amount: Amount,
    /// A transfer's destination, or a deposit's source addresses. Empty if they are unknown.
    pub(crate) outside_addresses: Vec<Address>,
    /// A deposit's on-chain locator, which starts with its txid.
    pub(crate) locator: Option<String>,
}

impl Payment {
    /// Returns the payment, or `None` if it isn't a client's or has been pruned from the state.
    pub(crate) fn from_state(state: &State, about: &ScreeningSubject) -> Option<Self> {
        match about {
            ScreeningSubject::Transfer(id) => {
                let request = state.transfers.get(id)?.request()?;
                let intent = &request.intent;
                Some(Self {
                    client: request.kind.order()?.client,
                    network: intent.network(),
                    address: intent.destination.clone(),
                    asset: intent.asset,
                    amount: intent.amount,
                    outside_addresses: vec![intent.destination.clone()],
                    locator: None,
                })
            }
            ScreeningSubject::Deposit(id) => {
                let seen = state.deposits.get(id)?.seen()?;
                Some(Self {
                    client: state.accounts.get(&seen.account)?.active().ok()?.client,
                    network: state.network_of(seen.wallet)?,
                    address: seen.address.clone(),
                    asset: seen.asset,
                    amount: seen.amount,
                    outside_addresses: seen.source_addresses.iter().flatten().cloned().collect(),
                    locator: Some(seen.locator.clone()),
                })
            }
            ScreeningSubject::Address { .. } => None,
        }
    }
}

/// Returns the topic under which the private store files the records about a payment. It is the
/// payment's ID.
pub(crate) const fn topic_of(about: &ScreeningSubject) -> Uuid {
    match about {
        ScreeningSubject::Transfer(id) => id.0,
        ScreeningSubject::Deposit(id) => id.0,
        ScreeningSubject::Address { .. } => GENERAL,
    }
}

/// Returns `true` while the transfer is still subject to compliance checks.
pub(crate) const fn is_open(transfer: &Transfer) -> bool {
    matches!(
        transfer,
        Transfer::PendingScreening(_)
            | Transfer::AwaitingApproval(_)
            | Transfer::Approved(_)
            | Transfer::Signing(_)
    )
}

/// Returns the payment or address whose checks a new entry may have changed.
pub(crate) fn changed_by(state: &State, wakeup: Wakeup) -> Option<ScreeningSubject> {
    match wakeup {
        Wakeup::Entry(Stream::Transfer(id)) => Some(ScreeningSubject::Transfer(id)),
        Wakeup::Entry(Stream::Deposit(id)) => Some(ScreeningSubject::Deposit(id)),
        Wakeup::Entry(Stream::Screening(id)) => state.screenings.get(&id)?.about().cloned(),
        Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => None,
    }
}
