//! The actions that one security officer can take alone: freezing a class of transfers, stopping a
//! single transfer, and quarantining a key. Only a quorum can lift a freeze or a quarantine. A
//! stopped transfer can't be resumed, only requested again.
//!
//! The queue shows officers what they can still stop: approved transfers that aren't signed yet.

use strongroom_api_types::requests::{Freezing, SetFreeze, StatedReason};
use strongroom_chains::parse_address;
use strongroom_domain::{
    ClientId, Command, FreezeId, KeyId, Timestamp, TransferId, WalletId,
    freeze::{self, FreezeScope},
    governance::Role,
    key::Halted,
    transfer::Stopped,
};
use strongroom_projections::{
    FREEZES, FreezeRow, FreezeState, Page, QueryError, Row, TRANSFERS, TransferRow, TransferState,
};
use uuid::Uuid;

use crate::{
    application::{
        ApiError, Application, Call, Caller, OnMirror, Operation, operation::post, views,
    },
    authorization::LoadShedding,
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        post(
            Op::Freeze,
            "/api/v1/freezes",
            Audience::Admin,
            OnMirror::NotServed,
            Application::freeze,
        )
        .describe(
            "Freezes transfers: from a wallet, of a client, to an address, or all.",
            "One security officer can do this at once. Only a quorum can lift the freeze. Signers \
             enforce it.",
        )
        .roles(&[Role::SecurityOfficer])
        .step_up()
        .under_load(LoadShedding::NeverRefused)
        .status(201),
        post(
            Op::StopTransfer,
            "/api/v1/transactions/{id}/stop",
            Audience::Admin,
            OnMirror::NotServed,
            Application::stop_transfer,
        )
        .describe(
            "Stops a transfer before any signer has received a signing request.",
            "One security officer can do this at once.",
        )
        .roles(&[Role::SecurityOfficer])
        .step_up()
        .under_load(LoadShedding::NeverRefused),
        post(
            Op::QuarantineKey,
            "/api/v1/keys/{id}/quarantine",
            Audience::Admin,
            OnMirror::NotServed,
            Application::quarantine_key,
        )
        .describe(
            "Quarantines a key: no signer uses it any more.",
            "One security officer can do this at once. Only a quorum can release the key.",
        )
        .roles(&[Role::SecurityOfficer])
        .step_up()
        .under_load(LoadShedding::NeverRefused),
    ]
}

impl Application {
    async fn freeze(self, call: Call<SetFreeze>) -> Result<views::FreezeSet, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        let scope = match request.scope {
            Freezing::Wallet(id) => FreezeScope::Wallet(WalletId(id)),
            Freezing::Client(id) => FreezeScope::Client(ClientId(id)),
            Freezing::Everything => FreezeScope::Everything,
            Freezing::Destination { network, address } => {
                let address = parse_address(network, &address)
                    .map_err(|error| ApiError::Address(error.to_string()))?;
                FreezeScope::Destination { network, address }
            }
        };
        let freeze = FreezeId(Uuid::now_v7());
        let response = views::FreezeSet { freeze, covers: scope.to_string(), position: None };
        let set = freeze::Set { freeze, scope, user: caller.user, reason: request.reason };
        self.respond(&caller, idempotency, Command::Freeze(set), response).await
    }

    /// Stops a transfer. This is refused once any signer has received a signing request.
    async fn stop_transfer(
        self,
        call: Call<StatedReason>,
    ) -> Result<views::TransactionStopped, ApiError> {
        let transfer: TransferId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let stopped = Stopped { user: caller.user, reason: request.reason };
        let response =
            views::TransactionStopped { transaction: transfer.to_string(), position: None };
        let command = Command::StopTransfer { transfer, stopped };
        self.respond(&caller, idempotency, command, response).await
    }

    /// Quarantines a key. The log records an officer's action as a *halt* of the key, and reserves
    /// `key.quarantined` for the server's reaction to an invalid message from a signer. The effect
    /// is the same.
    async fn quarantine_key(
        self,
        call: Call<StatedReason>,
    ) -> Result<views::KeyQuarantined, ApiError> {
        let key: KeyId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let halted = Halted { user: caller.user, reason: request.reason };
        let response = views::KeyQuarantined { key: key.to_string(), position: None };
        self.respond(&caller, idempotency, Command::HaltKey { key, halted }, response).await
    }
}

/// The maximum number of rows in each list of the queue.
const SHOWN: u32 = 500;

/// An approved transfer that is not signed yet.
#[derive(Clone)]
pub struct Waiting {
    /// The transfer's row in [`TRANSFERS`].
    pub row: TransferRow,
    /// When its time lock ends by the server's clock. Signers use their own.
    pub free_at: Timestamp,
}

/// The transfers that a security officer can still stop, and the freezes in force.
#[derive(Clone)]
pub struct Queue {
    /// The approved transfers, ordered by the end of their time lock.
    pub waiting: Vec<Waiting>,
    /// The active rows of [`FREEZES`], newest first.
    pub freezes: Vec<FreezeRow>,
}

impl Application {
    /// Returns the queue, with the newest 500 transfers and freezes at most.
    pub async fn queue(&self, caller: &Caller) -> Result<Queue, ApiError> {
        let newest = Page::newest(SHOWN);
        let approved = TransferRow::state.equals(TransferState::Approved);
        let (rows, _) = self.rows(caller, &TRANSFERS, approved, newest).await?;
        let in_force = FreezeRow::state.equals(FreezeState::InForce);
        let (freezes, _) = self.rows(caller, &FREEZES, in_force, newest).await?;
        let waiting = rows.into_iter().map(waiting).collect::<Result<Vec<_>, _>>();
        let mut waiting = self.stop_if_corrupt(waiting)?;
        waiting.sort_by_key(|transfer| transfer.free_at);
        let freezes = freezes.into_iter().map(Row::parse).collect::<Result<_, _>>()?;
        Ok(Queue { waiting, freezes })
    }
}

fn waiting(row: Row) -> Result<Waiting, QueryError> {
    let row: TransferRow = row.parse()?;
    let approved_at =
        row.approved_at.ok_or_else(|| QueryError::Corrupt("an approval has no time".to_owned()))?;
    let free_at = approved_at.plus_seconds(row.delay_s);
    Ok(Waiting { row, free_at })
}
