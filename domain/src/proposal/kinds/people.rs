//! Changes people, machines, governance, witnesses or the log's keys. Approvers read the present state and the new one.

use super::{ApprovedProposal, Question};
use crate::{
    Aggregate as _, Bytes, Digest, PersonId, Refusal, Rule, State, Stream,
    charter::{CharterInForce, Command, Machine, PeopleChange, PeopleChanged, Role},
    decision::Events,
    policy::Label,
    statement::{
        Names,
        charter::{describe_key, describe_person, governance, witnesses},
    },
};
use std::{collections::BTreeSet, fmt::Write as _};

impl Question for PeopleChange {
    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Result<Events, Refusal> {
        // The secret of a proof of reserves follows from the log's key, so each proof must have only one.
        if let (Self::ChangeLogKeys { .. }, Some(epoch)) = (self, state.reserves.open()) {
            let reason = format!(
                "proof of reserves {} is open: seal or abort it before the log's keys change",
                epoch.number
            );
            return Err(Refusal::new(Rule::ReservesState, reason));
        }
        let changed = PeopleChanged { proposal: approved.id, change: self.clone() };
        let events = state.charter.decide(Command::ChangePeople(changed))?;
        Ok(Events::default().with(Stream::Charter, events))
    }

    fn text(&self, state: &State, _: Names<'_>) -> String {
        let charter = state.charter.in_force();
        charter.map_or_else(|_| self.name().to_owned(), |charter| describe(charter, self))
    }
}

fn describe(charter: &CharterInForce, change: &PeopleChange) -> String {
    match change {
        PeopleChange::Enrol(person) => {
            format!("ENROL         a person\n{}", describe_person(person))
        }
        PeopleChange::Remove { person } => {
            format!(
                "REMOVE        a person, who has these rights today\n{}",
                present_rights(charter, *person)
            )
        }
        PeopleChange::ChangeRights { person, roles, groups } => {
            let mut text = format!("CHANGE RIGHTS of person {person}\n");
            let before = charter.people.get(person);
            let (had, was_in) = before
                .map(|person| (person.roles.clone(), person.groups.clone()))
                .unwrap_or_default();
            list_changes(&mut text, "role", &had, roles, |role| role.name().to_owned());
            list_changes(&mut text, "group", &was_in, groups, ToString::to_string);
            text
        }
        PeopleChange::AddKey { person, key } => {
            format!("ADD A KEY     to approve with, of person {person}\n{}", describe_key(key))
        }
        PeopleChange::RemoveKey { person, key } => {
            format!("REMOVE A KEY  of person {person}\n  public key {key}\n")
        }
        PeopleChange::Invite { person, invitation } => format!(
            "INVITE        person {person} to enrol a sign-in credential\n  \
             invitation with SHA-256 {invitation}\n{}",
            present_rights(charter, *person)
        ),
        PeopleChange::EnrolMachine(machine) => {
            format!("ENROL         a machine\n{}", describe_machine(machine))
        }
        PeopleChange::RemoveMachine { machine } => {
            let description =
                charter.machines.get(machine).map(describe_machine).unwrap_or_default();
            format!("REMOVE        the machine {machine}\n{description}")
        }
        PeopleChange::ChangeGovernance(next) => {
            let mut text = String::from("CHANGE WHO MUST AGREE\n");
            let _ = write!(text, "today:\n{}", governance(&charter.governance));
            let _ = write!(text, "from then on:\n{}", governance(next));
            text
        }
        PeopleChange::ChangeWitnesses(next) => {
            let next = CharterInForce { witnessing: next.clone(), ..charter.clone() };
            let mut text = String::from("CHANGE WHO COSIGNS THE LOG\n");
            let _ = write!(text, "today:\n{}", witnesses(charter));
            let _ = write!(text, "from then on:\n{}", witnesses(&next));
            text
        }
        PeopleChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 } => format!(
            "CHANGE THE KEYS THAT SIGN THE LOG\ntoday:\n{}from then on:\n{}\
             The log gets a new name. Its outside witnesses and auditors need its new policy.\n",
            describe_log_keys(&charter.log_key, &charter.log_key_ml_dsa_44),
            describe_log_keys(log_key, log_key_ml_dsa_44)
        ),
    }
}

fn describe_log_keys(ed25519: &Bytes, ml_dsa_44: &Bytes) -> String {
    format!("  ed25519 {ed25519}\n  ml-dsa-44 SHA-256 {}\n", Digest::of(ml_dsa_44.as_slice()))
}

/// Lists what is gone, what is new and what stays.
fn list_changes<T: Ord>(
    text: &mut String,
    what: &str,
    before: &BTreeSet<T>,
    after: &BTreeSet<T>,
    name: impl Fn(&T) -> String,
) {
    for gone in before.difference(after) {
        let _ = writeln!(text, "  - {what} {}", name(gone));
    }
    for new in after.difference(before) {
        let _ = writeln!(text, "  + {what} {}", name(new));
    }
    for kept in after.intersection(before) {
        let _ = writeln!(text, "    {what} {}", name(kept));
    }
}

fn present_rights(charter: &CharterInForce, person: PersonId) -> String {
    charter.people.get(&person).map(describe_person).unwrap_or_default()
}

fn describe_machine(machine: &Machine) -> String {
    let mut text = format!("machine {}\n  signs with ed25519 {}\n", machine.id, machine.key);
    let names = |roles: &BTreeSet<Role>| -> Vec<String> {
        roles.iter().map(|role| role.name().to_owned()).collect()
    };
    let _ = writeln!(text, "  roles {}", names(&machine.roles).join(", "));
    let scopes: Vec<_> = machine.scopes.iter().map(Label::to_string).collect();
    let scopes = if scopes.is_empty() { "all of its roles".to_owned() } else { scopes.join(", ") };
    let _ = writeln!(text, "  operations {scopes}");
    let from = if machine.networks.is_empty() {
        "anywhere".to_owned()
    } else {
        machine.networks.join(", ")
    };
    let _ = writeln!(text, "  from {from}\n  until {}", machine.expires_at);
    text
}
