//! Generates the nginx configuration that terminates TLS and routes to the active server.
//!
//! Open-source nginx has no active health checks, and its passive ones notice a hung server only
//! after sending it a request, which can't be repeated safely. So `nginx.conf` probes with a
//! subrequest instead.

use std::{
    fmt::Write as _,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
};

use anyhow::{Context as _, Result, ensure};
use reqwest::Url;
use serde_json::json;
use strongroom_api::config::Config;
use strongroom_cli::enrollment_file::write_public;
use strongroom_secrets::IfExists;
use strongroom_setup::install_proxy;
use strongroom_terminal::{CliOutput, Lines, read_text};

use crate::admin::ServerConfigFile;

const TEMPLATE: &str = include_str!("nginx.conf");
/// How much longer than the server's own limit nginx waits for a response, in seconds.
const RESPONSE_MARGIN_S: u64 = 5;

/// Runs `strongroom-server proxy-config`.
pub(super) fn print(file: &ServerConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
    let text = nginx(&Config::read(&file.config)?)?;
    stdout.report(&json!({ "nginx": text }), Lines::split(&text))
}

/// Writes `nginx.conf` next to the configuration file unless it exists, and installs it in this
/// host's nginx. Does nothing if there is no origin.
pub(super) fn set_up(file: &Path, config: &Config, messages: &CliOutput<'_>) -> Result<()> {
    if config.sign_in.origin.is_none() {
        return Ok(());
    }
    let path = file.with_file_name("nginx.conf");
    if !path.exists() {
        write_public(&path, nginx(config)?.as_bytes(), IfExists::Keep)?;
        messages.hint(format_args!("Wrote {}.", path.display()));
    }
    install_proxy(&path, "strongroom", messages);
    if let Err(error) = check(file, config) {
        messages.hint(format_args!("Warning: {error:#}"));
    }
    Ok(())
}

/// Fails if the `nginx.conf` next to the configuration file lacks one of the servers' addresses.
/// Requests to the origin wouldn't reveal that until the other server takes over.
pub(super) fn check(file: &Path, config: &Config) -> Result<()> {
    let path = file.with_file_name("nginx.conf");
    if !path.exists() {
        return Ok(());
    }
    let text = read_text(&path)?;
    for address in servers(config)?.into_iter().flat_map(<[SocketAddr; 2]>::from) {
        ensure!(
            text.split([' ', ';']).any(|word| word == address.to_string()),
            "{} doesn't route to {address}: replace it and each proxy's copy with the output of \
             `strongroom-server proxy-config`, and reload nginx",
            path.display()
        );
    }
    Ok(())
}

/// Returns the `listen` and `monitor` addresses of this server and its peer.
fn servers(config: &Config) -> Result<Vec<(SocketAddr, SocketAddr)>> {
    let monitor = config.monitor.context("set `monitor` first, because the proxy probes it")?;
    let mut servers = vec![(reachable(config.listen), reachable(monitor))];
    if let Some(peer) = config.peer {
        require_pair_addresses(config)?;
        servers.push(((peer, config.listen.port()).into(), (peer, monitor.port()).into()));
        // Both servers then generate the same file.
        servers.sort_unstable();
    }
    Ok(servers)
}

/// Returns the address at which this host reaches its own listener.
pub(super) fn reachable(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    address
}

fn nginx(config: &Config) -> Result<String> {
    let origin = config.sign_in.origin.as_deref().context("set `origin` under [sign_in] first")?;
    let url = Url::parse(origin).context("`origin` under [sign_in] is invalid")?;
    let (host, port) =
        url.host_str().zip(url.port_or_known_default()).context("`origin` has no host")?;
    // nginx must close an idle connection before the server does, or a request could be lost on it.
    let keepalive_s = (config.limits.header_timeout_s / 2).to_string();
    let [mut monitors, mut upstreams, mut routes] = [const { String::new() }; 3];
    for (number, (listen, monitor)) in (1_u8..).zip(servers(config)?) {
        let _ = writeln!(monitors, "  server {monitor} max_fails=1 fail_timeout=5s;");
        let _ = writeln!(monitors, "  server {monitor} backup max_fails=0;");
        let _ = writeln!(
            upstreams,
            "\nupstream strongroom_{number} {{\n  server {listen};\n  keepalive 16;\n  \
             keepalive_timeout {keepalive_s}s;\n}}"
        );
        let _ = writeln!(routes, r#"  "~(^| )\Q{monitor}\E$" strongroom_{number};"#);
    }
    let listen = if url.scheme() == "https" {
        format!(
            "  listen {port} ssl;\n  ssl_protocols TLSv1.2 TLSv1.3;\n  # Relative to /etc/nginx.\n  \
             ssl_certificate tls/{host}.pem;\n  ssl_certificate_key tls/{host}.key;\n"
        )
    } else {
        // Only localhost may have an origin without TLS.
        format!("  listen 127.0.0.1:{port};\n")
    };
    let read_timeout_s = config.limits.request_timeout_s.saturating_add(RESPONSE_MARGIN_S);
    let values: [(&str, &str); 9] = [
        ("origin", origin),
        ("host", host),
        ("authority", url.authority()),
        ("listen", &listen),
        ("monitors", &monitors),
        ("upstreams", &upstreams),
        ("routes", &routes),
        ("keepalive_s", &keepalive_s),
        ("read_timeout_s", &read_timeout_s.to_string()),
    ];
    let fill =
        |text: String, (name, value): &(&str, &str)| text.replace(&format!("{{{name}}}"), value);
    Ok(values.iter().fold(TEMPLATE.to_owned(), fill))
}

/// Fails unless the server's own address is known, and a proxy on another host can probe it.
pub(super) fn require_pair_addresses(config: &Config) -> Result<()> {
    let own = config.listen.ip();
    ensure!(
        !own.is_unspecified()
            && config
                .peer
                .is_some_and(|peer| peer != own && peer.is_loopback() == own.is_loopback())
            && config.monitor.is_some_and(|monitor| monitor.ip() == own),
        "set `peer` to the other server's IP address, and both `listen` and `monitor` to this \
         server's (docs/operate/ha.md)"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(own: &str, peer: &str) -> Config {
        toml::from_str(&format!(
            "listen = '{own}:3008'\nmonitor = '{own}:3009'\npeer = '{peer}'\ndata = 'data'\n\
             passphrase_file = 'passphrase'\n[sign_in]\norigin = 'https://custody.example'"
        ))
        .unwrap()
    }

    fn generate(own: &str, peer: &str) -> Result<String> {
        nginx(&pair(own, peer))
    }

    #[test]
    fn a_file_for_another_standby_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("strongroom.toml");
        let text = generate("10.0.0.2", "10.0.0.3").unwrap() + "# edited";
        std::fs::write(file.with_file_name("nginx.conf"), text).unwrap();
        check(&file, &pair("10.0.0.2", "10.0.0.3")).unwrap();
        let error = check(&file, &pair("10.0.0.2", "10.0.0.4")).unwrap_err();
        assert!(error.to_string().contains("10.0.0.4:3008"), "{error}");
    }

    #[test]
    fn both_servers_generate_the_same_configuration() {
        let text = generate("10.0.0.2", "10.0.0.3").unwrap();
        assert_eq!(text, generate("10.0.0.3", "10.0.0.2").unwrap());
        for line in ["listen 443 ssl;", "server 10.0.0.3:3008;", "proxy_read_timeout 35s;"] {
            assert!(text.contains(line), "{text}");
        }
    }

    #[test]
    fn a_pair_needs_addresses_that_other_hosts_can_reach() {
        for own in ["0.0.0.0", "127.0.0.1", "10.0.0.3"] {
            assert!(generate(own, "10.0.0.3").is_err(), "{own}");
        }
    }
}
