//! Runs npm's `oidc-provider`, for the API and browser tests of single sign-on.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::missing_panics_doc,
    reason = "test code, where a panic fails the test"
)]

use std::{
    fmt::Write as _,
    fs,
    io::{BufRead as _, BufReader},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::{Child, Command, Stdio},
};

use serde_json::{Value, json};

/// The client secret. It has characters that HTTP Basic authentication must encode.
pub const CLIENT_SECRET: &str = "a+secret/with:signs~8Yt0cWqVhZ3m";

/// A provider on 127.0.0.1, which is another site than a console on `localhost`.
pub struct IdentityProvider {
    /// The provider's issuer URL.
    pub issuer: String,
    process: Child,
}

impl IdentityProvider {
    /// Starts a provider for the consoles at these origins. `tls` is null, or has `cert` and `key`.
    pub fn start(origins: &[&str], tls: &Value) -> Self {
        let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut tools = manifest.ancestors().map(|directory| directory.join(".tools"));
        let tools = tools.find(|tools| tools.join("node_modules/oidc-provider").is_dir());
        let uris: Vec<_> = origins.iter().map(|origin| format!("{origin}/sign-in")).collect();
        let settings = json!({ "secret": CLIENT_SECRET, "redirect_uris": uris, "tls": tls });
        let mut process = Command::new("node")
            .current_dir(tools.expect("oidc-provider is not installed: run scripts/install"))
            .args(["--input-type=module", "--eval", include_str!("identity_provider.mjs")])
            .arg(settings.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Node.js is not installed: run scripts/install");
        let mut issuer = String::new();
        BufReader::new(process.stdout.as_mut().unwrap()).read_line(&mut issuer).unwrap();
        assert!(issuer.starts_with("http"), "the provider didn't start: {issuer}");
        Self { issuer: issuer.trim().to_owned(), process }
    }

    /// Calls [`configure_sso`] for this provider.
    pub fn configure(&self, directory: &Path, subjects: &[(&str, String)]) -> String {
        configure_sso(&self.issuer, directory, subjects)
    }
}

/// Writes the client secret and the subjects with their users' IDs into a service's directory.
/// Returns the keys of its `sso` table.
pub fn configure_sso(issuer: &str, directory: &Path, subjects: &[(&str, String)]) -> String {
    let secret = directory.join("sso.secret");
    fs::write(&secret, CLIENT_SECRET).unwrap();
    fs::set_permissions(secret, fs::Permissions::from_mode(0o600)).unwrap();
    let mut table = format!("[{issuer:?}]\n");
    for (subject, user) in subjects {
        writeln!(table, "{subject:?} = {user:?}").unwrap();
    }
    fs::write(directory.join("subjects.toml"), table).unwrap();
    format!(
        "issuer = {issuer:?}\nclient_id = 'strongroom'\nclient_secret_file = 'sso.secret'\n\
             subjects_file = 'subjects.toml'\n"
    )
}

impl Drop for IdentityProvider {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
