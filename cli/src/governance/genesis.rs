//! `strongroom genesis`: lets an approver review and sign the draft of a log's genesis entry.
//! `strongroom-server genesis` writes the draft and collects the signatures.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    path::{Path, PathBuf},
};

use anyhow::Result;
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use strongroom_credentials::{ApiTokenId, TokenParts};
use strongroom_domain::{
    Bytes, Digest, ErrorCode, Refusal, UserId,
    approval_key::VoteEvidence,
    approval_message,
    deployment::{DeploymentSettings, ServiceEnrollment, WebEndpoint},
    governance::{GenesisSignature, GovernanceConfig, OutsideWitness, Role, User},
    policy::Label,
};
use strongroom_secrets::{IfExists, read_secret_text};
use strongroom_terminal::{CliOutput, Lines, cant_read, read_json};

use crate::{
    HaltConfig, OpenApprovalKey, UserConfigFile,
    display::{joined, optional},
    governance::enrollment_file::{approver_fingerprint, write_public},
    reasons,
};

#[derive(Subcommand)]
pub(crate) enum GenesisCommand {
    /// Print the genesis message and all fingerprints.
    #[command(after_help = "Example:\n  strongroom genesis show draft.json")]
    Show {
        /// The draft file.
        draft: PathBuf,
    },
    /// Show a draft, and sign it as one of its approvers.
    ///
    /// Also stores its signers in your configuration, for `strongroom halt`, and prints the
    /// fingerprint that the operators of signers and services need from you.
    #[command(after_help = "Example:\n  strongroom genesis sign draft.json")]
    Sign(Sign),
}

#[derive(Args)]
pub(crate) struct Sign {
    /// The draft file.
    draft: PathBuf,
    /// Where to write the signature. Default: NAME.signature.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Don't ask for confirmation. Only for scripts: read the governance configuration before you
    /// sign.
    #[arg(long)]
    yes: bool,
}

/// The contents of `draft.json`: a proposed genesis entry.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DraftFile {
    /// The governance configuration that the approvers sign.
    pub governance: GovernanceConfig,
    /// The users' names. They are neither signed nor written to the log.
    pub names: BTreeMap<UserId, Label>,
    /// What the deployment file will contain besides the genesis entry.
    pub deployment: DeploymentSettings,
}

/// The contents of `NAME.signature`: one approver's signatures of the draft.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignatureFile {
    /// Their signature of the governance configuration, which goes into the log.
    pub genesis: GenesisSignature,
    token: Option<TokenHash>,
    /// Their signature of [`DraftFile::setup_message`], with the same key.
    setup_signature: Bytes,
}

/// The ID and hash of an API token that an approver created on their own computer.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenHash {
    id: String,
    sha256: Digest,
}

impl GenesisCommand {
    pub(crate) fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Show { draft } => read_json::<DraftFile>(draft)?.show(stdout),
            Self::Sign(sign) => sign.sign(&read_json(&sign.draft)?, config, stdout).map(drop),
        }
    }
}

impl DraftFile {
    /// Prints [`Self::text`] as a command's result.
    pub fn show(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let text = self.text()?;
        let fingerprint = self.deployment_fingerprint();
        let result = serde_json::json!({ "message": text, "fingerprint": fingerprint });
        let last = format!("The deployment file's fingerprint is {fingerprint}");
        stdout.report(&result, Lines::split(&text).and_paragraph(last))
    }

    /// Returns the genesis message, followed by the fingerprint of every party that has keys in it.
    /// Fails if those fingerprints wouldn't vouch for the service accounts in the message.
    pub fn text(&self) -> Result<String> {
        self.deployment.check(&self.governance)?;
        let mut text = approval_message::genesis(&self.governance);
        let _ = writeln!(text, "\nThe custody server is {}", describe(&self.deployment.server));
        text.push_str(
            "\nCompare these fingerprints with the owner of each enrollment file, by telephone:\n",
        );
        for signer in &self.governance.signers {
            let name = optional(signer.label.as_ref());
            let address = self.deployment.halt_addresses.get(&signer.id).map(String::as_str);
            let halts = address.map_or_default(|address| format!(", halts at {address}"));
            let fingerprint = signer.fingerprint(address);
            let _ = writeln!(text, "  {fingerprint}  signer {} {name}{halts}", signer.id);
        }
        for user in self.governance.users.iter().filter(|user| !user.approval_keys.is_empty()) {
            let keys: Vec<_> =
                user.approval_keys.iter().map(|key| key.public().as_slice()).collect();
            let fingerprint = approver_fingerprint(user.id, &keys, user.invitation);
            let name = optional(self.names.get(&user.id));
            let _ = writeln!(text, "  {fingerprint}  user {} {name}", user.id);
        }
        for service in &self.deployment.services {
            let _ = writeln!(text, "  {}  {}", service.fingerprint(), describe_service(service));
        }
        for origin in self.unvouched_origins() {
            let _ = writeln!(
                text,
                "WARNING: passkeys may sign at {origin:?}, which is in no enrollment file."
            );
        }
        for OutsideWitness { name, .. } in &self.governance.witnessing.outside {
            let _ = writeln!(
                text,
                "WARNING: the outside witness {name:?} has no enrollment file. Compare its key \
                 with its operator, because the server's own witnesses would let it fork the log."
            );
        }
        Ok(text)
    }

    /// Returns the fingerprint of the deployment file that this draft will result in.
    pub fn deployment_fingerprint(&self) -> Digest {
        self.deployment.fingerprint(&self.governance)
    }

    /// Returns the message with which an approver vouches for what stays out of the log. Without it,
    /// a courier could substitute their API token, or show them another TLS key or CA for the
    /// server, whose deployment file would then have the fingerprint that they pass on.
    pub fn setup_message(&self, token: Option<&TokenHash>) -> String {
        let mut text = format!(
            "Strongroom setup message, version 1\n\nThe deployment file has the fingerprint {}.\n",
            self.deployment_fingerprint()
        );
        if let Some(TokenHash { id, sha256 }) = token {
            let _ = writeln!(
                text,
                "My API token has the ID {id}, and its secret has the SHA-256 {sha256}."
            );
        }
        text
    }

    /// Returns the default name of a user's signature file.
    pub fn signature_path(&self, user: UserId) -> PathBuf {
        // The name is untrusted input, so it must not be a path.
        let name = self.names.get(&user).filter(|name| name.is_id());
        format!("{}.signature", name.map_or_else(|| user.to_string(), ToString::to_string)).into()
    }

    /// Returns what an approver does once they have signed this draft.
    pub(super) fn next_steps(&self, signature_file: &Path) -> Lines {
        Lines::split(format_args!(
            "\nYour signature is in {}. Give it to the server's operator.\n\
             Send the deployment file's fingerprint to the operators of the signers and services, \
             but not through the server:\n  {}",
            signature_file.display(),
            self.deployment_fingerprint()
        ))
    }

    /// Returns the origins at which passkeys may sign, although no fingerprint covers them.
    fn unvouched_origins(&self) -> impl Iterator<Item = &String> {
        let approval = self.governance.approval_origins.iter().map(|origin| (origin, Role::Relay));
        let compliance = self.governance.compliance_origins.iter();
        let all = approval.chain(compliance.map(|origin| (origin, Role::Compliance)));
        all.filter_map(|(origin, role)| {
            let services = self.deployment.services.iter();
            let mut endpoints = services.filter_map(|service| service.endpoint_as(role));
            (!endpoints.any(|endpoint| endpoint.origin == *origin)).then_some(origin)
        })
    }
}

/// Describes everything that a service's fingerprint covers, except its key.
pub(crate) fn describe_service(service: &ServiceEnrollment) -> String {
    let roles = joined(service.roles.iter().map(|role| role.name()));
    let mut text = format!("service {} {}: {roles}", service.id, service.name);
    if !service.networks.is_empty() {
        let _ = write!(text, " of {}", joined(&service.networks));
    }
    if let Some(endpoint) = &service.endpoint {
        let _ = write!(text, " at {}", describe(endpoint));
    }
    text
}

fn describe(endpoint: &WebEndpoint) -> String {
    let ca = if endpoint.ca_certificate.is_some() { ", with a private CA" } else { "" };
    format!("{}{ca}", endpoint.origin)
}

impl Sign {
    /// Returns the command that prompts for confirmation, and writes `NAME.signature`.
    pub(super) const fn interactive(draft: PathBuf) -> Self {
        Self { draft, out: None, yes: false }
    }

    /// Shows and signs `draft`. Returns the unlocked key, to spare the user another prompt.
    pub(super) fn sign(
        &self,
        draft: &DraftFile,
        file: &UserConfigFile,
        stdout: &mut CliOutput<'_>,
    ) -> Result<OpenApprovalKey> {
        let config = file.read()?;
        let user = config.user_id()?;
        let approval_key = config.approval_key()?;
        let key = approval_key.public().public().clone();
        let entry = draft.governance.users.iter().find(|entry| entry.id == user);
        if entry.and_then(|entry| entry.approval_key(&key)).is_none() {
            let reason = reasons::draft_lacks_approval_key(user);
            return Err(Refusal::new(ErrorCode::ApprovalKeyUnknown, reason).into());
        }
        let mut text = draft.text()?;
        let halt = HaltConfig::for_deployment(&draft.governance, &draft.deployment)?;
        let halt = Some(halt).filter(|halt| !halt.signers.is_empty());
        if let Some((halt, current)) = halt.as_ref().zip(config.halt.as_ref()) {
            text.extend(halt.replacement_warning(current));
        }
        if self.yes {
            stdout.text(Lines::split(text))?;
        } else {
            stdout.confirm(&text, "sign")?;
        }
        // This comes first, so that no approver has signed without being able to halt.
        if let Some(halt) = halt {
            halt.store(file)?;
        }
        let signature = approval_key.sign(&approval_message::genesis(&draft.governance))?;
        // An approver without an enrollment file has no token yet, and gets one from
        // `strongroom-server api-token create`.
        let token_file = config.token_file.filter(|path| path.exists());
        let token = token_file.as_deref().map(TokenHash::read).transpose()?;
        let setup_signature = approval_key.sign(&draft.setup_message(token.as_ref()))?;
        let genesis = GenesisSignature { user, key, signature };
        let file = SignatureFile { genesis, token, setup_signature };
        let out = self.out.clone().unwrap_or_else(|| draft.signature_path(user));
        write_public(&out, &serde_json::to_vec_pretty(&file)?, IfExists::Replace)?;
        let fingerprint = draft.deployment_fingerprint();
        let result = serde_json::json!({ "signature_file": out, "fingerprint": fingerprint });
        stdout.report(&result, draft.next_steps(&out))?;
        Ok(approval_key)
    }
}

impl TokenHash {
    fn read(token_file: &Path) -> Result<Self> {
        let token = TokenParts::read(read_secret_text(token_file)?.expose());
        let token = token.ok_or_else(|| cant_read(token_file, "expected an API token"))?;
        Ok(Self { id: token.id.to_string(), sha256: token.digest() })
    }
}

impl SignatureFile {
    /// Checks that the approver has seen exactly this draft. Returns their API token and their entry
    /// in the governance configuration, or `None` if the file has no token.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::GovernanceSignature`] unless one of the approval keys that the draft lists for
    /// this user has signed the genesis entry and [`DraftFile::setup_message`].
    pub fn verify<'a>(&self, draft: &'a DraftFile) -> Result<Option<(TokenParts, &'a User)>> {
        let user = self.genesis.user;
        let refusal =
            || Refusal::new(ErrorCode::GovernanceSignature, reasons::draft_not_signed(user));
        let signed = [
            (draft.setup_message(self.token.as_ref()), &self.setup_signature),
            (approval_message::genesis(&draft.governance), &self.genesis.signature),
        ];
        let entry = draft.governance.users.iter().find(|entry| entry.id == user).filter(|entry| {
            signed.iter().all(|(text, signature)| {
                let evidence = VoteEvidence::Signature { signature: (*signature).clone() };
                entry.approval_key(&self.genesis.key).is_some_and(|key| key.verify(text, &evidence))
            })
        });
        let entry = entry.ok_or_else(refusal)?;
        let Some(token) = &self.token else { return Ok(None) };
        let id = ApiTokenId::parse(&token.id).ok_or_else(refusal)?;
        Ok(Some((TokenParts::new(id, token.sha256), entry)))
    }
}
