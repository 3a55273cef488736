//! Changes people, machines, governance, witnesses, programs, the log's keys or its edition. Approvers read the present state and the new one.

use super::prelude::*;
use crate::{
    Bytes, Digest, PersonId,
    charter::{CharterInForce, Command, Machine, PeopleChange, PeopleChanged, Role},
    policy::Label,
    statement::charter::{describe_key, describe_person, governance, witnesses},
};
use std::collections::{BTreeMap, BTreeSet};

impl Question for PeopleChange {
    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Decided {
        // The secret of a proof of reserves follows from the log's key, so each proof must have only one.
        if let (Self::ChangeLogKeys { .. }, Some(epoch)) = (self, state.reserves.open()) {
            let reason = format!(
                "proof of reserves {} is open: seal or abort it before the log's keys change",
                epoch.number
            );
            return Rule::ReservesState.refuse(reason);
        }
        let changed = PeopleChanged { proposal: approved.id, change: self.clone() };
        state.ask_charter(Command::ChangePeople(changed))
    }

    fn text(&self, state: &State, _: Names<'_>) -> String {
        let charter = state.charter.in_force();
        charter.map_or_else(|_| self.name().to_owned(), |charter| describe(state, charter, self))
    }
}

fn describe(state: &State, charter: &CharterInForce, change: &PeopleChange) -> String {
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
        PeopleChange::ChangePrograms { programs } => describe_programs(state, charter, programs),
        PeopleChange::ChangeEdition { edition } => format!(
            "CHANGE THE RULES OF THE LOG\ntoday:\n  edition {}\nfrom then on:\n  edition {edition}\n\
             There is no way back. Every server, signer, observer and audit tool needs release {edition}.0 or newer,\n\
             also signers without a network. The CHANGELOG of that release says which rules change.\n",
            charter.edition
        ),
        PeopleChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 } => format!(
            "CHANGE THE KEYS THAT SIGN THE LOG\ntoday:\n{}from then on:\n{}\
             The log gets a new name. Its outside witnesses and auditors need its new policy.\n",
            describe_log_keys(&charter.log_key, &charter.log_key_ml_dsa_44),
            describe_log_keys(log_key, log_key_ml_dsa_44)
        ),
    }
}

/// Lists the admitted programs with the number of signers that run them, and warns of signers that would get no work.
fn describe_programs(
    state: &State,
    charter: &CharterInForce,
    next: &BTreeMap<Digest, Label>,
) -> String {
    // A hacked signer could name another program every few seconds, so that each statement is out of date before it is
    // signed. A quarantine stops that.
    let signers = charter.signers.keys().filter_map(|id| state.signers.get(id));
    let trusted: Vec<_> = signers.filter(|signer| signer.quarantine.is_none()).collect();
    let running: Vec<Digest> =
        trusted.iter().filter_map(|signer| Some(signer.running.as_ref()?.program)).collect();
    let total = trusted.len();
    let mut text = String::from("CHANGE WHICH PROGRAMS SIGNERS MAY RUN\n");
    for (title, programs) in [("today", &charter.programs), ("from then on", next)] {
        let _ = writeln!(text, "{title}:");
        if programs.is_empty() {
            text.push_str("  any program\n");
        }
        for (program, name) in programs {
            let count = running.iter().filter(|other| *other == program).count();
            let _ = writeln!(
                text,
                "  SHA-256 {program}\n    {name}, run by {count} of {total} signers"
            );
        }
    }
    let admitted = running.iter().filter(|program| next.contains_key(program)).count();
    if next.is_empty() || admitted == total {
        return text;
    }
    if admitted == 0 {
        return text
            + "WARNING: no signer runs one of these programs, so all payments will wait.\n";
    }
    let others = total.saturating_sub(admitted);
    let _ = writeln!(
        text,
        "WARNING: {others} of {total} signers run none of these programs, and will get no new work."
    );
    text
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
