//! The addresses of a new server, its standby and their proxies.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use strongroom_api::sign_in::Site;
use strongroom_credentials::ServiceKind;

use crate::admin::proxy::reachable;

#[derive(Args)]
pub(super) struct AddressArguments {
    /// The IP address of a standby server, which will use the same ports. Requires --origin and
    /// --database.
    #[arg(long, value_name = "IP")]
    standby: Option<IpAddr>,
    /// The IP address of a host that will run the generated nginx.conf. Can be repeated. Default:
    /// the servers themselves.
    #[arg(long = "proxy", value_name = "IP")]
    proxies: Vec<IpAddr>,
    /// The address on which the server listens.
    ///
    /// If the standby or a proxy is on another host, a loopback address is replaced with this
    /// host's address on the route there.
    #[arg(long, default_value = "127.0.0.1:3008")]
    pub(super) listen: SocketAddr,
    /// The unauthenticated address for Prometheus, the proxy and `strongroom-server check`.
    ///
    /// With --standby or --proxy, only its port is used, with the IP address of --listen.
    #[arg(long, default_value = "127.0.0.1:3009")]
    monitor: SocketAddr,
}

/// The addresses to write to `strongroom.toml`.
pub(super) struct Addresses {
    pub(super) listen: SocketAddr,
    pub(super) monitor: SocketAddr,
    pub(super) peer: Option<IpAddr>,
    proxies: Vec<IpAddr>,
}

impl AddressArguments {
    /// Validates the arguments, and fills in this host's address.
    pub(super) fn resolve(&self, origin: Option<&str>, has_database: bool) -> Result<Addresses> {
        let Self { standby: peer, mut listen, mut monitor, .. } = *self;
        ensure!(
            peer.is_none() || has_database,
            "--standby needs --database, because both servers must share the log"
        );
        let others: Vec<_> = peer.iter().chain(&self.proxies).copied().collect();
        if !others.is_empty() {
            ensure!(
                origin.is_some(),
                "--standby and --proxy need --origin, which the proxy serves"
            );
            let remote = others.iter().find(|other| !other.is_loopback());
            if let Some(remote) = remote
                && (listen.ip().is_loopback() || listen.ip().is_unspecified())
            {
                listen.set_ip(own_address_toward(*remote)?);
            }
            monitor.set_ip(listen.ip());
        }
        Site::new(ServiceKind::Custody, origin, listen)?;
        ensure!(peer != Some(listen.ip()), "--standby is this server's own address");
        let mut proxies = self.proxies.clone();
        if proxies.is_empty() {
            proxies.push(reachable(listen).ip());
            proxies.extend(peer);
        }
        Ok(Addresses { listen, monitor, peer, proxies })
    }
}

impl Addresses {
    /// Returns the elements of the TOML array `trusted_proxies`.
    pub(super) fn trusted_proxies(&self) -> String {
        let range =
            |proxy: &IpAddr| format!("\"{proxy}/{}\"", if proxy.is_ipv4() { 32 } else { 128 });
        self.proxies.iter().map(range).collect::<Vec<_>>().join(", ")
    }
}

/// Returns the source address that this host uses for `remote`. Connecting a UDP socket only looks
/// up the route, so `remote` needn't exist yet.
fn own_address_toward(remote: IpAddr) -> Result<IpAddr> {
    let any: IpAddr =
        if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let look_up = || {
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect((remote, 9))?;
        socket.local_addr()
    };
    let own = look_up().with_context(|| format!("no route to {remote}: pass --listen IP:3008"))?;
    Ok(own.ip())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    const ORIGIN: Option<&str> = Some("https://custody.example");

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        addresses: AddressArguments,
    }

    fn parse(line: &str) -> AddressArguments {
        Line::parse_from(line.split(' ')).addresses
    }

    #[test]
    fn a_pair_trusts_its_own_hosts_unless_proxies_are_named() {
        let line = "init --listen 10.0.0.2:3008 --standby 10.0.0.3";
        let pair = parse(line).resolve(ORIGIN, true).unwrap();
        assert_eq!(pair.monitor.to_string(), "10.0.0.2:3009");
        assert_eq!(pair.trusted_proxies(), r#""10.0.0.2/32", "10.0.0.3/32""#);
        let named = parse(&format!("{line} --proxy 10.0.0.9")).resolve(ORIGIN, true).unwrap();
        assert_eq!(named.trusted_proxies(), r#""10.0.0.9/32""#);
        let alone = parse("init").resolve(ORIGIN, false).unwrap();
        assert_eq!(alone.trusted_proxies(), r#""127.0.0.1/32""#);
    }

    #[test]
    fn a_standby_needs_a_database_an_origin_and_another_address() {
        let pair = parse("init --listen 10.0.0.2:3008 --standby 10.0.0.3");
        assert!(pair.resolve(ORIGIN, false).is_err());
        assert!(pair.resolve(None, true).is_err());
        let same = parse("init --listen 10.0.0.2:3008 --standby 10.0.0.2");
        assert!(same.resolve(ORIGIN, true).is_err());
    }
}
