//! API operations for emergency halts. A halt is a security officer's signed order to the signers
//! to use no key until a quorum lifts it.
//!
//! Officers send halts directly to the signers with `strongroom halt`. These operations are for a
//! server that is still trusted: they relay a halt to every signer, and list the halts that a
//! quorum has yet to lift.

use std::collections::BTreeMap;

use strongroom_api_types::requests::RecordHalt;
use strongroom_domain::{
    Command, FreezeId,
    freeze::{Halt, SignedHalt},
    governance::Role,
};

use crate::{
    application::{
        ApiError, Application, Call, OnMirror, Operation,
        operation::{get, post},
        views,
    },
    authorization::LoadShedding,
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        post(
            Op::Halt,
            "/api/v1/halts",
            Audience::Admin,
            OnMirror::NotServed,
            Application::record_halt,
        )
        .describe(
            "Records an emergency halt: no signer uses a key until a quorum lifts it.",
            "A compromised server can drop this request, so send the halt straight to the \
             signers too, as `strongroom halt` does. docs/operate/incident.md has the \
             text to sign.",
        )
        // It needs no step-up, because the halt is signed with an approval key.
        .roles(&[Role::SecurityOfficer])
        .under_load(LoadShedding::NeverRefused)
        .status(201),
        get(
            Op::ReadHalts,
            "/api/v1/halts",
            Audience::Admin,
            OnMirror::NotServed,
            |application, _| async move { Ok(application.halts()) },
        )
        .describe(
            "Lists the emergency halts in force.",
            "An `unfreeze` proposal lifts a recorded halt, and a `lift_unrecorded_halts` \
             proposal any other.",
        )
        .under_load(LoadShedding::BeforeOthers)
        .list_of::<views::EmergencyHalt>(),
    ]
}

impl Application {
    async fn record_halt(self, call: Call<RecordHalt>) -> Result<views::HaltRecorded, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        let RecordHalt { signed_at, reason, signature } = request;
        let halt = Halt { officer: caller.user, signed_at, reason };
        let log = self.bus().read(|state| state.governance.in_force().map(|active| active.log))?;
        let response = views::HaltRecorded { halt: halt.id(log).to_string(), position: None };
        let command = Command::RecordHalt(SignedHalt { halt, signature });
        self.respond(&caller, idempotency, command, response).await
    }

    /// Returns the halts in force: first those in the log, then those that only signers have.
    fn halts(&self) -> Vec<views::EmergencyHalt> {
        let mut halts: Vec<_> = self.bus().read(|state| {
            let recorded = state.freezes.active().filter(|(id, _)| id.is_halt());
            let views = recorded.map(|(id, halt)| views::EmergencyHalt {
                halt: id,
                officer: halt.user,
                reason: halt.reason.clone(),
                unrecorded: None,
            });
            views.collect()
        });
        let reported = self
            .custody()
            .into_iter()
            .flat_map(|custody| custody.signers.unrecorded_halts().into_values().flatten());
        let unrecorded: BTreeMap<FreezeId, SignedHalt> = reported.collect();
        halts.extend(unrecorded.into_iter().map(|(id, signed)| views::EmergencyHalt {
            halt: id,
            officer: signed.halt.officer,
            reason: signed.halt.reason.clone(),
            unrecorded: Some(signed),
        }));
        halts
    }
}
