//! Operations that detect, stop or follow up on an incident.

pub(super) mod alerts;
pub(super) mod authentication_events;
pub(super) mod components;
pub(super) mod exposure;
pub(super) mod freezes;
pub(super) mod halts;
pub(super) mod interruptions;
pub(super) mod suspensions;
