//! Enrollment files: the public keys that signers and approvers give to the operator who writes the
//! governance configuration.
//!
//! `strongroom user init` creates an approver's enrollment file, along with the secrets and
//! configuration that they need on their own computer.

use std::{
    fs,
    path::{self, Path, PathBuf},
};

use anyhow::{Result, bail};
use clap::Args;
use serde::{Deserialize, Serialize};
use strongroom_credentials::{
    Invitation, ServiceKind, TokenText,
    approval_key::{ApprovalKey, PublicKey},
};
use strongroom_domain::{Digest, UserId, governance::enrollment_fingerprint, policy::Label};
use strongroom_http::read_ca_certificate;
use strongroom_secrets::{IfExists, make_private_directory, read_new_passphrase, write_durably};
pub use strongroom_setup::{random_user, write_public, write_random_secret};
use strongroom_terminal::{CliOutput, Lines, parse_label};

use crate::UserConfigFile;

/// An approver's public data, in the file `NAME.enrollment`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApproverEnrollment {
    /// The approver's ID in the log.
    pub id: UserId,
    /// Their name, which stays out of the log.
    pub name: Label,
    /// Their approval key.
    pub key: PublicKey,
    /// The hash of the invitation with which they first sign in.
    pub invitation_sha256: Digest,
}

/// Returns the fingerprint that users compare out of band. It covers the invitation, whose bearer
/// can sign in as this user.
pub(crate) fn approver_fingerprint(
    id: UserId,
    keys: &[&[u8]],
    invitation: Option<Digest>,
) -> String {
    let mut parts = keys.to_vec();
    parts.extend(invitation.as_ref().map(|hash| hash.as_bytes().as_slice()));
    enrollment_fingerprint(id.0, &parts)
}

#[derive(Args)]
pub(crate) struct UserInit {
    /// Your name: 1 to 40 characters from a-z, 0-9, - and _.
    #[arg(value_parser = parse_label)]
    name: Label,
    /// The server's URL. The server doesn't have to exist yet.
    #[arg(long, default_value = "http://127.0.0.1:3008")]
    server: String,
    /// A file with the passphrase that encrypts the key, ideally on removable media. Its mode must
    /// be 0600. Default: a random passphrase, stored next to the key.
    #[arg(long)]
    passphrase_file: Option<PathBuf>,
    /// The certificate (PEM) of the private CA that issued the server's TLS certificate.
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
}

impl UserInit {
    pub(crate) fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        let name = &self.name;
        if !name.is_id() {
            bail!("`{name}` is not a valid name: use 1 to 40 characters from a-z, 0-9, - and _");
        }
        let config = path::absolute(config.path()?)?;
        let directory = config.with_file_name(format!("strongroom-{name}"));
        let enrollment_path = PathBuf::from(format!("{name}.enrollment"));
        // Never overwrite: a governance configuration may already contain the existing key.
        if let Some(path) =
            [&config, &directory, &enrollment_path].into_iter().find(|path| path.exists())
        {
            bail!(
                "{} exists: move it away if no governance configuration has its key",
                path.display()
            );
        }
        let enrollment_file =
            self.create(&config, &directory, &enrollment_path).inspect_err(|_| {
                // Deleting is safe, because the key hasn't been shared yet. Cleanup errors are
                // ignored in favor of the original one.
                let _ = fs::remove_file(&config);
                let _ = fs::remove_dir_all(&directory);
            })?;
        let key = enrollment_file.key.public_key.as_slice();
        let fingerprint = approver_fingerprint(
            enrollment_file.id,
            &[key],
            Some(enrollment_file.invitation_sha256),
        );
        if self.passphrase_file.is_none() {
            stdout.hint(
                "Warning: the passphrase is stored beside your approval key, so anyone who copies that \
                 directory can approve as you. For real funds, move it to a removable medium, and change \
                 `passphrase_file` in your configuration.",
            );
        }
        let result = serde_json::json!({
            "user": enrollment_file.id, "enrollment_file": enrollment_path, "fingerprint": fingerprint,
            "config": config, "secrets": directory,
        });
        stdout.report(&result, Lines::split(format_args!(
            "Wrote {enrollment_path}. Give it to the server's operator. Its fingerprint is {fingerprint}\n\
             Your configuration is in {config}, and your secrets in {directory}.\n\
             Once the server runs, sign in at {server}/enroll#SECRET, with the text of the file \
             `invitation` there as SECRET. To approve on a mirror, do the same at its address with \
             `mirror-invitation`.\n",
            enrollment_path = enrollment_path.display(),
            config = config.display(),
            directory = directory.display(),
            server = self.server.trim_end_matches('/'),
        )))
    }

    /// Creates all files. The enrollment file comes last, so that it never exists without its
    /// secrets.
    fn create(
        &self,
        config: &Path,
        directory: &Path,
        enrollment_path: &Path,
    ) -> Result<ApproverEnrollment> {
        make_private_directory(directory)?;
        let own_passphrase = directory.join("passphrase");
        if self.passphrase_file.is_none() {
            write_random_secret(&own_passphrase)?;
        }
        let passphrase_file =
            path::absolute(self.passphrase_file.as_ref().unwrap_or(&own_passphrase))?;
        let key_file = directory.join("key");
        let key = ApprovalKey::create(&key_file, &read_new_passphrase(&passphrase_file)?)?;
        // The token leaves this computer only in requests. `genesis sign` passes on just its hash.
        let token_file = directory.join("token");
        let (token, _) = TokenText::generate();
        write_durably(&token_file, token.expose().as_bytes(), IfExists::Keep)?;
        let [invitation, _, to_mirror] = Invitation::for_each_service();
        for (name, secret) in
            [("invitation", invitation.text()), ("mirror-invitation", to_mirror.text())]
        {
            write_durably(&directory.join(name), secret.expose().as_bytes(), IfExists::Keep)?;
        }
        let id = random_user();
        let mut settings = toml::to_string(&serde_json::json!({
            "server": self.server,
            "user": id,
            "token_file": token_file,
            "key_file": key_file,
            "passphrase_file": passphrase_file,
        }))?;
        if let Some(ca) = &self.ca {
            let copy = directory.join("ca.pem");
            write_durably(&copy, read_ca_certificate(ca)?.as_bytes(), IfExists::Keep)?;
            settings += &toml::to_string(&serde_json::json!({ "ca_certificate": copy }))?;
        }
        write_durably(config, settings.as_bytes(), IfExists::Keep)?;
        let invitation_sha256 = invitation.hash(ServiceKind::Custody);
        let enrollment_file =
            ApproverEnrollment { id, name: self.name.clone(), key, invitation_sha256 };
        let json = serde_json::to_vec_pretty(&serde_json::json!({ "approver": enrollment_file }))?;
        write_public(enrollment_path, &json, IfExists::Keep)?;
        Ok(enrollment_file)
    }
}
