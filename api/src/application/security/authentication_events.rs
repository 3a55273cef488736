//! The authentication log, and the acknowledgment of its alerts.

use serde::Deserialize;
use strongroom_domain::{Date, governance::Role};
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{
    access::{AUTHENTICATION_JOB, AuthenticationEvent, AuthenticationEventKind, AuthenticationLog},
    application::{
        ApiError, Application, Call, OnMirror, Operation,
        operation::{get_with_query, post_without_body},
        views,
    },
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get_with_query(
            Op::ReadAuthenticationEvents,
            "/api/v1/authentication-events",
            Audience::Admin,
            OnMirror::NotServed,
            |application, call: Call<DayQuery>| async move {
                let today = Date::from_timestamp(call.caller.at);
                let day = call.request.day.unwrap_or(today);
                Ok(application.authentication_log()?.between(day, day).await?)
            },
        )
        .describe(
            "Lists one day's sign-ins and rejected credentials, newest first.",
            "Equal events are grouped by hour. They aren't in the event log, and are kept for 90 days.",
        )
        .roles(&[Role::SecurityOfficer, Role::Auditor, Role::Administrator])
        .list_of::<AuthenticationEvent>(),
        post_without_body(
            Op::AcknowledgeAlert,
            "/api/v1/alerts/{id}/acknowledge",
            Audience::Admin,
            OnMirror::NotServed,
            Application::acknowledge_alert,
        )
        .describe(
            "Closes an alert about failed authentications.",
            "It opens again if the failures continue. Other alerts close only when their cause is fixed.",
        )
        .roles(&[Role::SecurityOfficer, Role::Administrator])
        .step_up()
        .without_key(),
    ]
}

/// Selects a day.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct DayQuery {
    /// The day, in UTC. Default: today.
    #[param(value_type = Option<String>, format = Date, example = "2026-01-31")]
    day: Option<Date>,
}

impl Application {
    /// Returns the authentication log. Fails with "not found" on a mirror, which keeps none.
    pub fn authentication_log(&self) -> Result<&AuthenticationLog, ApiError> {
        Ok(&self.custody()?.authentication)
    }

    async fn acknowledge_alert(self, call: Call) -> Result<views::Alert, ApiError> {
        let id: Uuid = call.id()?;
        let alerts = self.alerts(&self.presenter(&call.caller).await);
        let alert = alerts.into_iter().find(|alert| alert.id == id);
        let alert =
            alert.ok_or_else(|| ApiError::NotFound { what: "open alert", id: id.to_string() })?;
        if alert.job != AUTHENTICATION_JOB {
            return Err(ApiError::invalid_field("id", "this alert closes when its cause is fixed"));
        }
        let log = self.authentication_log()?;
        for threat in log.threats().keys().filter(|threat| threat.to_string() == alert.subject) {
            log.dismiss(threat);
            let event = AuthenticationEvent::new(
                AuthenticationEventKind::AlertAcknowledged,
                call.caller.at,
            );
            log.record(AuthenticationEvent { user: Some(call.caller.user), ..event });
        }
        Ok(views::Alert { state: "closed".to_owned(), ..alert })
    }
}
