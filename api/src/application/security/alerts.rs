//! Alerts: problems that only a human can resolve.

use strongroom_commands::{emergencies::Emergencies, worker::Job as _};
use strongroom_domain::{SignerId, governance::Role, labels::LabelTarget};
use strongroom_webhooks::alerts::Alert;

use crate::{
    application::{Application, OnMirror, Operation, ReasonPresenter, operation::get, views},
    authorization::{LoadShedding, OPERATORS},
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadAlerts,
            "/api/v1/alerts",
            Audience::Admin,
            OnMirror::EvenIfStale,
            |application, call| async move {
                let presenter = application.presenter(&call.caller).await;
                Ok(AlertList::from_iter(application.alerts(&presenter)))
            },
        )
        .describe(
            "Lists the open alerts: the most severe first.",
            "Halts and suspensions lead, followed by the other alerts for security officers. Each \
             group is sorted by age.",
        )
        .roles(OPERATORS)
        .under_load(LoadShedding::BeforeOthers)
        .pages(&["/security", "/security/events.csv"]),
    ]
}

crate::application::paging::list_of! {
    /// The open alerts.
    AlertList: views::Alert
}

impl Application {
    /// Returns all open alerts, the most severe first.
    pub fn alerts(&self, presenter: &ReasonPresenter) -> Vec<views::Alert> {
        let mut alerts = self.0.parts.alerts.list();
        alerts.sort_by_key(|alert| {
            (alert.job != Emergencies::NAME, alert.role != Role::SecurityOfficer)
        });
        let alerts = alerts.into_iter().map(|alert| {
            // A subject can name several signers, a signer with a key, or a signer as a witness.
            let words = alert.subject.split([' ', ',', '/']);
            let labels: Vec<_> =
                words.filter_map(|word| self.signer_label(word.parse().ok()?)).collect();
            let label = (!labels.is_empty()).then(|| labels.join(", "));
            alert_view(presenter, alert, label)
        });
        alerts.collect()
    }

    /// Returns the number of open alerts.
    pub fn alert_count(&self) -> usize {
        self.0.parts.alerts.list().len()
    }

    pub(in crate::application) fn signer_label(&self, signer: SignerId) -> Option<String> {
        self.bus()
            .read(|state| state.labels.get(LabelTarget::Signer(signer)).map(ToString::to_string))
    }
}

fn alert_view(
    presenter: &ReasonPresenter,
    mut alert: Alert,
    label: Option<String>,
) -> views::Alert {
    let id = alert.id();
    let items = u64::try_from(alert.items).unwrap_or(u64::MAX);
    // An alert from before a restart carries a message that was rendered with all labels. Drop that
    // message unless the caller may read them.
    if !presenter.may_read_labels(&alert.reason) {
        alert = Alert::new(&alert.job, &alert.subject, alert.reason, alert.since, alert.role);
    }
    let (reason, action) = presenter.render(&alert.reason, |renderer| {
        let view = views::Reason::new(renderer, &alert.reason);
        (views::Reason { message: alert.summary(renderer), ..view }, alert.action(renderer))
    });
    views::Alert {
        id,
        object: "alert".to_owned(),
        state: "open".to_owned(),
        job: alert.job,
        subject: alert.subject,
        role: alert.role,
        created_at: alert.since,
        updated_at: alert.since,
        unverified: views::AlertDetails { label, reason, action, items },
    }
}
