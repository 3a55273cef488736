//! Generates the configuration of the TLS proxy in front of a mirror or compliance server.

use std::net::SocketAddr;

use anyhow::Result;
use strongroom_secrets::IfExists;
use strongroom_terminal::CliOutput;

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
            let [certificate, key] = ["tls.crt", "tls.key"].map(|extension| self.path(extension));
            let text = format!(
                r"# The TLS proxy for {origin}, on the same host. Link this file into /etc/nginx/conf.d.
server {{
  listen {port} ssl;
  server_name {host};
  ssl_certificate {certificate};
  ssl_certificate_key {key};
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
",
                certificate = quoted(certificate.display()),
                key = quoted(key.display()),
            );
            write_public(&path, text.as_bytes(), IfExists::Keep)?;
            stdout.hint(format_args!(
                "Wrote {} for nginx. Put the TLS certificate of {host} in {}, and its key in {}.",
                path.display(),
                certificate.display(),
                key.display()
            ));
        }
        Ok(settings + "trusted_proxies = [\"127.0.0.1/32\"]    # the addresses of your proxies\n")
    }
}
