//! The part of `strongroom user init` that follows the enrollment file: it waits for the genesis
//! draft, has the user sign it, and then runs a security officer's first halt drill.

use std::{path::Path, time::Duration};

use anyhow::Result;
use strongroom_domain::governance::Role;
use strongroom_setup::{Waiting, discard_typed_input};
use strongroom_terminal::{CliOutput, Lines, read_json, wait_for};
use tokio::time::timeout;

use crate::{
    UserConfigFile,
    governance::{
        enrollment_file::ApproverEnrollment,
        genesis::{DraftFile, Sign, SignatureFile},
    },
    transfers::halt::PendingDrill,
};

/// The draft, in the working directory.
const DRAFT: &str = "draft.json";
/// How long to wait for a server that probably doesn't exist yet.
const SERVER_TIMEOUT: Duration = Duration::from_secs(3);

/// Guides `user` until they have nothing left to do for the genesis entry.
pub(super) fn guide(
    user: &ApproverEnrollment,
    file: &UserConfigFile,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let mut waiting = Waiting::default();
    loop {
        // A file that is still being copied doesn't parse.
        let draft = read_json::<DraftFile>(Path::new(DRAFT));
        let (draft, key) = match draft {
            Ok(draft) if has_signed(user, &draft) => {
                stdout.text(draft.next_steps(&draft.signature_path(user.id)))?;
                (draft, None)
            }
            _ if is_server_running(file)? => return stdout.text(joining_steps(user)),
            Ok(draft) => {
                discard_typed_input()?;
                // Signing stores the draft's signers.
                let has_signed_another = file.read()?.halt.is_some();
                let key = Sign::interactive(DRAFT.into()).sign(&draft, file, stdout)?;
                if has_signed_another {
                    stdout.text(
                        "Tell them to discard any fingerprint that you sent before, because the \
                         server can still use your earlier signature.",
                    )?;
                }
                (draft, Some(key))
            }
            Err(_) => {
                waiting.pause_for_file(DRAFT, stdout);
                continue;
            }
        };
        let mut users = draft.governance.users.iter();
        let is_officer =
            users.any(|it| it.id == user.id && it.roles.contains(&Role::SecurityOfficer));
        if !is_officer || draft.deployment.halt_addresses.is_empty() {
            return Ok(());
        }
        let config = file.read()?;
        let key = key.map_or_else(|| config.approval_key(), Ok)?;
        let drill = PendingDrill::sign(&config, &key)?;
        // The wait can take a day, and doesn't need the key.
        drop(key);
        if await_signers(drill, &draft, stdout)? {
            return Ok(());
        }
        stdout.text(format_args!("{DRAFT} was replaced, so review it again."))?;
    }
}

/// Repeats the drill until it has succeeded. Returns `false` if another draft arrives first.
fn await_signers(
    mut drill: PendingDrill<'_>,
    draft: &DraftFile,
    stdout: &mut CliOutput<'_>,
) -> Result<bool> {
    let (mut waiting, fingerprint) = (Waiting::default(), draft.deployment_fingerprint());
    loop {
        let failures = drill.try_remaining();
        if failures.is_empty() {
            stdout.text(PendingDrill::SUCCESS)?;
            return Ok(true);
        }
        let current = read_json::<DraftFile>(Path::new(DRAFT));
        if current.is_ok_and(|current| current.deployment_fingerprint() != fingerprint) {
            return Ok(false);
        }
        let heading = "The halt drill waits for these signers to start and receive the log:";
        waiting.pause(format!("\n{heading}\n  {}", failures.join("\n  ")), stdout);
    }
}

/// Returns whether the working directory has a signature of this draft by the user's own key. Only
/// then may the draft's fingerprint be shown without another review.
fn has_signed(user: &ApproverEnrollment, draft: &DraftFile) -> bool {
    read_json::<SignatureFile>(&draft.signature_path(user.id)).is_ok_and(|file| {
        file.genesis.user == user.id
            && file.genesis.key == user.key.public_key
            && file.verify(draft).is_ok()
    })
}

/// A server becomes ready only once its log has a genesis entry.
fn is_server_running(file: &UserConfigFile) -> Result<bool> {
    let server = file.connect()?;
    wait_for(async {
        Ok(matches!(timeout(SERVER_TIMEOUT, server.check_readiness()).await, Ok(Ok(()))))
    })
}

fn joining_steps(user: &ApproverEnrollment) -> Lines {
    let name = &user.name;
    Lines::split(format_args!(
        "\nThe server is already running, so there is no genesis entry to sign. Unless you are enrolled:\n\
         - A user proposes you: strongroom user add {name} --enrollment {name}.enrollment --role ROLE\n\
         - Once a quorum has approved, sign in, and get an API token from the server's operator.\n\
         A security officer then runs `strongroom trust` and `strongroom halt drill` (docs/operate/incident.md)."
    ))
}
