//! Opens an alert when the log repeats an order's external ID under another date. An *order* is the
//! instruction in the institution's own system that a withdrawal or book transfer carries out, and
//! its external ID should make it take effect only once.
//!
//! After a week, signers no longer know the external ID, so only the custody server's API and
//! approvers can refuse it. No event resolves a repetition, so the alert closes after a fixed time.

use std::time::Duration;

use strongroom_commands::{
    Bus,
    worker::{Job, Next, StateReason, StepError, after},
};
use strongroom_domain::governance::Role;
use strongroom_projections::{Filter, Page, Projections, REPEATED_ORDERS, RepeatedOrderRow};

use crate::reasons;

/// How often the projection is read. It is empty unless the server is compromised.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long the alert stays open, in seconds: long enough to be seen after a weekend.
pub(crate) const OPEN_FOR_S: u64 = 3 * 86_400;

/// The job that watches for repeated orders. It has one item, so a flood opens only one alert.
pub(crate) struct RepeatedOrders {
    pub(crate) bus: Bus,
    pub(crate) projections: Projections,
}

impl Job for RepeatedOrders {
    const NAME: &'static str = "repeated_orders";
    type Item = &'static str;
    type Scratch = ();

    fn items(&self) -> Vec<&'static str> {
        vec!["log"]
    }

    async fn step(&self, _: &&'static str, (): &mut ()) -> Result<Next, StepError> {
        let newest = self.projections.read(|view| {
            let (rows, _) = view.page(&REPEATED_ORDERS, &Filter::default(), Page::newest(1))?;
            let Some(row) = rows.first() else { return Ok(None) };
            let row: RepeatedOrderRow = row.clone().parse()?;
            let reason =
                reasons::order_repeated(&row.repetition.to_string(), &row.original.to_string());
            Ok(Some((reason, row.repeated_at)))
        });
        let newest = newest.await.map_err(StepError::unavailable)?;
        let now = self.bus.now();
        let wait = match newest.filter(|(_, at)| now < at.plus_seconds(OPEN_FOR_S)) {
            Some((reason, _)) => StateReason::new(reason).alert(Role::SecurityOfficer),
            None => StateReason::new(reasons::no_order_repeated()),
        };
        Ok(Next::Wait(wait.until(after(now, INTERVAL))))
    }
}
