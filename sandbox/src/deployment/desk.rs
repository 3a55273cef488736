//! What a test needs to act as the people of an institution: their keys and API tokens, and the
//! server's address.

use std::path::Path;

use serde::{Deserialize, Serialize};
use strongroom_domain::Network;

use super::{Client, Institution, Person, Programs};

/// The file in a deployment's folder that [`Desk::save`] writes.
const FILE: &str = "desk.json";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Desk {
    pub programs: Programs,
    pub institution: Institution,
    pub url: String,
    /// The fourth signer has the HSM.
    pub signers: Vec<String>,
    /// Networks with a running node.
    pub networks: Vec<Network>,
}

impl Desk {
    /// Saves the desk for commands that are run later.
    pub(super) fn save(&self, root: &Path) {
        let json = serde_json::to_vec_pretty(self).expect("JSON");
        std::fs::write(root.join(FILE), json).expect("a file");
    }

    /// Loads the desk of a running deployment. The error says in one line what to do.
    pub fn open(root: &Path) -> Result<Self, String> {
        let path = root.join(FILE);
        let why = |what: &dyn std::fmt::Display| {
            format!(
                "No deployment is running in {} ({what}). Start one with: make quick-start",
                root.display()
            )
        };
        let json = std::fs::read(&path)
            .map_err(|error| why(&format_args!("{}: {error}", path.display())))?;
        let desk: Self = serde_json::from_slice(&json)
            .map_err(|error| why(&format_args!("{}: {error}", path.display())))?;
        let answer = desk
            .client(&desk.institution.auditor)
            .try_get("/log/head")
            .map_err(|_unreachable| why(&format_args!("nobody answers at {}", desk.url)))?;
        if answer.status == 200 {
            Ok(desk)
        } else {
            Err(why(&format_args!("a stranger answers at {} ({})", desk.url, answer.status)))
        }
    }

    pub fn client(&self, person: &Person) -> Client {
        Client::new(&self.url, &person.token_file)
    }
}
