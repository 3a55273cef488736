//! Changes of people, machines, quorums, witnesses, programs, the log's keys and its protocol version. A change is made to a copy
//! of the governance configuration first, and refused if that would be invalid, for example because too few people
//! could approve something. `quorums.rs` says who must approve changes.

use super::{ActiveGovernance, GovernanceQuorums, Person, Role, ServiceAccount, Witnessing};
use crate::{
    Bytes, Digest, ErrorCode, PersonId, Refusal, approval_key::ApprovalKey, policy::Label,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum PeopleChange {
    Enrol(Person),
    /// Answers that this person gave no longer count.
    Remove {
        person: PersonId,
    },
    ChangeRights {
        person: PersonId,
        /// All roles from now on.
        roles: BTreeSet<Role>,
        /// All groups from now on.
        groups: BTreeSet<Label>,
    },
    AddKey {
        person: PersonId,
        key: ApprovalKey,
    },
    /// Answers that were signed with this key no longer count.
    RemoveKey {
        person: PersonId,
        /// The key's public bytes.
        key: Bytes,
    },
    /// The person may enrol a sign-in credential again.
    Invite {
        person: PersonId,
        /// SHA-256 of the one-time secret.
        invitation: Digest,
    },
    EnrolMachine(ServiceAccount),
    RemoveMachine {
        machine: PersonId,
    },
    ChangeQuorums(GovernanceQuorums),
    /// Changes who cosigns the log besides the signers, and how long cosignatures count.
    ChangeWitnesses(Witnessing),
    /// Replaces the list of programs that signers may run. An empty list admits any program.
    ChangePrograms {
        programs: BTreeMap<Digest, Label>,
    },
    /// Replaces both keys that sign checkpoints. The log gets its next name, as after a rollback, so
    /// that each name has only one pair of keys.
    ChangeLogKeys {
        log_key: Bytes,
        log_key_ml_dsa_44: Bytes,
    },
    /// Puts the rules of a later protocol version in force, from the next entry on.
    ChangeProtocolVersion {
        protocol_version: u32,
    },
}

impl PeopleChange {
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Enrol(_) => "enrol",
            Self::Remove { .. } => "remove",
            Self::ChangeRights { .. } => "change-rights",
            Self::AddKey { .. } => "add-key",
            Self::RemoveKey { .. } => "remove-key",
            Self::Invite { .. } => "invite",
            Self::EnrolMachine(_) => "enrol-machine",
            Self::RemoveMachine { .. } => "remove-machine",
            Self::ChangeQuorums(_) => "change-quorums",
            Self::ChangeWitnesses(_) => "change-witnesses",
            Self::ChangePrograms { .. } => "change-programs",
            Self::ChangeLogKeys { .. } => "change-log-keys",
            Self::ChangeProtocolVersion { .. } => "change-protocol-version",
        }
    }

    /// The person or machine that the change is about.
    pub const fn person(&self) -> Option<PersonId> {
        match self {
            Self::Enrol(Person { id: person, .. })
            | Self::EnrolMachine(ServiceAccount { id: person, .. })
            | Self::Remove { person }
            | Self::ChangeRights { person, .. }
            | Self::AddKey { person, .. }
            | Self::RemoveKey { person, .. }
            | Self::Invite { person, .. }
            | Self::RemoveMachine { machine: person } => Some(*person),
            Self::ChangeQuorums(_)
            | Self::ChangeWitnesses(_)
            | Self::ChangePrograms { .. }
            | Self::ChangeLogKeys { .. }
            | Self::ChangeProtocolVersion { .. } => None,
        }
    }
}

impl ActiveGovernance {
    /// The governance configuration after `change`. Refuses a change that would make it invalid.
    pub fn after(&self, change: &PeopleChange) -> Result<Self, Refusal> {
        let mut next = self.clone();
        next.change(change)?;
        if matches!(change, PeopleChange::ChangeWitnesses(_) | PeopleChange::ChangeLogKeys { .. }) {
            next.check_witnesses()?;
        }
        next.check()?;
        next.check_observers(self)?;
        Ok(next)
    }

    /// Applies a change, and refuses one that would change nothing. The caller checks the result
    /// with [`Self::check`].
    pub(super) fn change(&mut self, change: &PeopleChange) -> Result<(), Refusal> {
        let refuse = |reason: String| Err(Refusal::new(ErrorCode::PeopleChange, reason));
        match change {
            PeopleChange::Enrol(person) => {
                if self.knows(person.id) {
                    return refuse(format!("{} is enrolled already", person.id));
                }
                self.people.insert(person.id, person.clone());
            }
            PeopleChange::Remove { person } => {
                if self.people.remove(person).is_none() {
                    return refuse(format!("nobody is enrolled as {person}"));
                }
            }
            PeopleChange::ChangeRights { person, roles, groups } => {
                let person = self.person(*person)?;
                if person.roles == *roles && person.groups == *groups {
                    return refuse("the person already has these roles and groups".to_owned());
                }
                person.roles.clone_from(roles);
                person.groups.clone_from(groups);
            }
            PeopleChange::AddKey { person, key } => {
                self.person(*person)?.approval_keys.push(key.clone());
            }
            PeopleChange::RemoveKey { person, key } => {
                let keys = &mut self.person(*person)?.approval_keys;
                if keys.extract_if(.., |approval_key| approval_key.public() == key).count() == 0 {
                    return refuse(format!("{key} is not an approval key of {person}"));
                }
            }
            PeopleChange::Invite { person, invitation } => {
                let person = self.person(*person)?;
                // Whoever used the earlier invitation knows its secret, so a new one is needed.
                if person.invitation == Some(*invitation) {
                    return refuse(
                        "this invitation was used before: make one with a new secret".to_owned(),
                    );
                }
                person.invitation = Some(*invitation);
            }
            PeopleChange::EnrolMachine(machine) => {
                if self.knows(machine.id) {
                    return refuse(format!("{} is enrolled already", machine.id));
                }
                self.machines.insert(machine.id, machine.clone());
            }
            PeopleChange::RemoveMachine { machine } => {
                if self.machines.remove(machine).is_none() {
                    return refuse(format!("no machine is enrolled as {machine}"));
                }
            }
            PeopleChange::ChangeQuorums(quorums) => {
                if self.quorums == *quorums {
                    return refuse("these quorums are already in force".to_owned());
                }
                self.quorums = quorums.clone();
            }
            PeopleChange::ChangeWitnesses(witnessing) => {
                if self.witnessing == *witnessing {
                    return refuse("these witnesses are already in force".to_owned());
                }
                self.witnessing = witnessing.clone();
            }
            PeopleChange::ChangeProtocolVersion { protocol_version } => {
                self.change_protocol_version(*protocol_version)?
            }
            PeopleChange::ChangePrograms { programs } => self.change_programs(programs)?,
            PeopleChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 } => {
                self.change_log_keys(log_key, log_key_ml_dsa_44)?;
            }
        }
        Ok(())
    }

    fn change_programs(&mut self, programs: &BTreeMap<Digest, Label>) -> Result<(), Refusal> {
        let refuse = |reason: &str| Err(Refusal::new(ErrorCode::PeopleChange, reason));
        if self.programs == *programs {
            return refuse("these programs are already admitted");
        }
        // People see only the name in most places.
        if programs.values().collect::<BTreeSet<_>>().len() != programs.len() {
            return refuse("two programs have the same name: give each its own");
        }
        self.programs.clone_from(programs);
        Ok(())
    }

    fn change_log_keys(&mut self, ed25519: &Bytes, ml_dsa_44: &Bytes) -> Result<(), Refusal> {
        let refusal = |reason: &str| Refusal::new(ErrorCode::PeopleChange, reason);
        // A thief who has one of the keys has the other one, too.
        if self.log_key == *ed25519 || self.log_key_ml_dsa_44 == *ml_dsa_44 {
            return Err(refusal("one of these keys is already in force: both must be new"));
        }
        let number = self.rollbacks.checked_add(1);
        self.rollbacks = number.ok_or_else(|| refusal("the log has used its last name"))?;
        self.log_key = ed25519.clone();
        self.log_key_ml_dsa_44 = ml_dsa_44.clone();
        Ok(())
    }

    fn knows(&self, id: PersonId) -> bool {
        self.people.contains_key(&id) || self.machines.contains_key(&id)
    }

    fn person(&mut self, id: PersonId) -> Result<&mut Person, Refusal> {
        self.people.get_mut(&id).ok_or_else(|| {
            Refusal::new(ErrorCode::PeopleChange, format!("nobody is enrolled as {id}"))
        })
    }
}
