//! What a run of the attack simulator never reached. A run says nothing about those commands,
//! refusals and kinds of transfer, however many actions it made.

use std::{collections::BTreeSet, fmt};

use serde_json::Value;
use strongroom_domain::{
    Command, ErrorCode,
    transfer::{AutomaticTransferKind, TransferKind},
};

/// The names of what episodes have reached. Building a stage doesn't count.
#[derive(Clone, Default)]
pub(crate) struct Coverage {
    commands: BTreeSet<String>,
    refusals: BTreeSet<String>,
    transfer_kinds: BTreeSet<String>,
}

/// Returns the name of a serialized enum's variant.
fn variant(value: Value) -> String {
    match value {
        Value::Object(fields) => fields.into_iter().next().unwrap().0,
        name => name.as_str().unwrap().to_owned(),
    }
}

/// Returns the names of an enum's variants, which Serde lists in backticks when it rejects another.
fn variants<T>(parse: fn(Value) -> serde_json::Result<T>) -> Vec<String> {
    let error = parse("?".into()).err().unwrap().to_string();
    error.split('`').skip(3).step_by(2).map(str::to_owned).collect()
}

impl Coverage {
    /// Records that a log has a command, which is given as JSON.
    pub(crate) fn record_written(&mut self, command: Value) {
        self.commands.insert(variant(command));
    }

    /// Records the outcome of an action. Only error codes matter.
    pub(crate) fn record_outcome(&mut self, outcome: &str) {
        if !self.refusals.contains(outcome) {
            self.refusals.insert(outcome.to_owned());
        }
    }

    /// Records that signers have signed a transfer of this kind.
    pub(crate) fn record_signed(&mut self, kind: &TransferKind) {
        let kind = match kind {
            TransferKind::Automatic(automatic, _) => serde_json::to_value(automatic),
            other => serde_json::to_value(other),
        };
        self.transfer_kinds.insert(variant(kind.unwrap()));
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.commands.extend(other.commands.iter().cloned());
        self.refusals.extend(other.refusals.iter().cloned());
        self.transfer_kinds.extend(other.transfer_kinds.iter().cloned());
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let codes = ErrorCode::ALL.iter().map(|code| code.id().to_owned()).collect();
        let mut kinds = variants(serde_json::from_value::<TransferKind>);
        kinds.retain(|kind| kind != "Automatic");
        kinds.extend(variants(serde_json::from_value::<AutomaticTransferKind>));
        for (title, all, reached) in [
            (
                "commands were never written",
                variants(serde_json::from_value::<Command>),
                &self.commands,
            ),
            ("refusals never occurred", codes, &self.refusals),
            ("kinds of transfer were never signed", kinds, &self.transfer_kinds),
        ] {
            let missed: Vec<_> =
                all.iter().filter(|name| !reached.contains(*name)).cloned().collect();
            writeln!(f, "{} of {} {title}: {}", missed.len(), all.len(), missed.join(", "))?;
        }
        Ok(())
    }
}
