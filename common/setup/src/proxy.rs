//! Generates the configuration of the TLS proxy in front of a mirror or compliance server, and
//! installs any service's in the host's nginx.

use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::MetadataExt as _,
    path::{self, Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use strongroom_secrets::IfExists;
use strongroom_terminal::{CliOutput, Lines, cant_write, read_file};

use crate::{ServiceFiles, quoted, write_public};

impl ServiceFiles {
    /// Writes an nginx configuration for a valid `origin` if that uses HTTPS, and returns the
    /// settings with which the service accepts this proxy.
    pub fn configure_proxy(
        &self,
        origin: &str,
        listen: SocketAddr,
        stdout: &CliOutput<'_>,
    ) -> Result<String> {
        let settings = format!(
            "origin = {}    # passkeys work only here, so don't change it\n",
            quoted(origin)
        );
        let Some(authority) = origin.strip_prefix("https://") else { return Ok(settings) };
        let (host, port) = authority.split_once(':').unwrap_or((authority, "443"));
        let path = self.path("nginx.conf");
        if !path.exists() {
            let text = format!(
                r"# The TLS proxy for {origin}, on the same host. It belongs in /etc/nginx/conf.d.
server {{
  listen {port} ssl;
  server_name {host};
  ssl_protocols TLSv1.2 TLSv1.3;
  # Relative to /etc/nginx.
  ssl_certificate tls/{host}.pem;
  ssl_certificate_key tls/{host}.key;
  client_max_body_size 16m;
  location / {{
    proxy_pass http://{listen};
    proxy_http_version 1.1;
    proxy_set_header Host $http_host;
    proxy_set_header X-Forwarded-For $remote_addr;
    proxy_set_header Upgrade $http_upgrade;
    proxy_set_header Connection $http_connection;
    proxy_read_timeout 3600s;
  }}
}}
"
            );
            write_public(&path, text.as_bytes(), IfExists::Keep)?;
            stdout.hint(format_args!("Wrote {}.", path.display()));
        }
        Ok(settings + "trusted_proxies = [\"127.0.0.1/32\"]    # the addresses of your proxies\n")
    }
}

/// Copies the `generated` nginx configuration to `/etc/nginx/conf.d/NAME.conf`, and reloads nginx.
///
/// It never replaces a file, and leaves none that nginx rejects. A failure is only a warning,
/// because the proxy may belong on another host. After a crash, another call completes the work.
pub fn install_proxy(generated: &Path, name: &str, stdout: &CliOutput<'_>) {
    let (source, file) = (generated.display(), format!("conf.d/{name}.conf"));
    let text = match nginx_directory(generated) {
        None => format!(
            "This host has no nginx. Copy {source} to /etc/nginx/{file} on the proxy, and reload it."
        ),
        Some(nginx) => match activate(generated, &nginx, &nginx.join(&file)) {
            Ok(()) => format!("Installed {}, and reloaded nginx.", nginx.join(&file).display()),
            Err(error) => format!(
                "Warning: nginx doesn't use {source} yet: {error:#}\n\
                 Fix that, and run this command again."
            ),
        },
    };
    stdout.hint(Lines::split(text));
}

/// Returns the `nginx` directory beside the one that contains `generated`, so that a configuration
/// outside `/etc` doesn't affect the host's nginx.
fn nginx_directory(generated: &Path) -> Option<PathBuf> {
    let generated = path::absolute(generated).ok()?;
    let own = generated.parent()?;
    let nginx = own.parent()?.join("nginx");
    // nginx runs the modules that its configuration names, so another user must not supply it.
    let is_trusted = fs::symlink_metadata(&nginx).ok()?.uid() == fs::metadata(own).ok()?.uid();
    (is_trusted && nginx.join("conf.d").is_dir()).then_some(nginx)
}

fn activate(generated: &Path, nginx: &Path, target: &Path) -> Result<()> {
    let text = read_file(generated)?;
    let is_new = !target.exists();
    if is_new {
        write_public(target, &text, IfExists::Keep)?;
    }
    ensure!(read_file(target)? == text, "{} differs from it: move that away", target.display());
    let tested = run_nginx(nginx, &["-t", "-q"]);
    if tested.is_err() && is_new {
        // It would keep nginx from starting, and so take the host's other sites down.
        fs::remove_file(target).map_err(|error| cant_write(target, error))?;
    }
    tested?;
    run_nginx(nginx, &["-s", "reload"])
}

fn run_nginx(directory: &Path, arguments: &[&str]) -> Result<()> {
    let mut nginx = Command::new("nginx");
    nginx.args(["-e", "stderr", "-c"]).arg(directory.join("nginx.conf")).args(arguments);
    let output = nginx.output().context("can't run nginx")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_file_is_removed_and_an_existing_one_is_kept() {
        let root = tempfile::tempdir().unwrap();
        let generated = root.path().join("strongroom/nginx.conf");
        fs::create_dir(root.path().join("strongroom")).unwrap();
        fs::write(&generated, "generated").unwrap();
        assert_eq!(nginx_directory(&generated), None);
        fs::create_dir_all(root.path().join("nginx/conf.d")).unwrap();
        let nginx = nginx_directory(&generated).unwrap();
        let target = nginx.join("conf.d/strongroom.conf");
        // There is no nginx.conf, so this fails whether or not nginx is installed.
        assert!(activate(&generated, &nginx, &target).is_err());
        assert!(!target.exists());
        fs::write(&target, "edited").unwrap();
        assert!(activate(&generated, &nginx, &target).is_err());
        assert_eq!(fs::read_to_string(&target).unwrap(), "edited");
    }
}
