//! IP addresses, and ranges of them (CIDR). Elsewhere, a network is a blockchain.

use std::net::IpAddr;

use ipnet::IpNet;

/// Reads a network or a single address. `10.1.2.3/16` is refused, because either the network or the host
/// may be meant.
pub fn network(text: &str) -> Result<IpNet, String> {
    let malformed = || {
        format!(
            "`{text}` isn't a network: write one like 10.1.0.0/16 or 2001:db8::/32, or an address"
        )
    };
    let range = match text.parse::<IpNet>() {
        Ok(range) => range,
        Err(_) => IpNet::from(text.parse::<IpAddr>().map_err(|_| malformed())?),
    };
    if range.trunc() == range {
        return Ok(range);
    }
    Err(format!(
        "`{text}` is an address in a network: write {} or {}/{}",
        range.trunc(),
        range.addr(),
        range.max_prefix_len()
    ))
}

/// Returns the addresses that one caller can have: a single IPv4 address, or an IPv6 network of 64 bits
/// (RFC 7421).
pub fn network_of(address: IpAddr) -> IpNet {
    let address = address.to_canonical();
    let bits = if address.is_ipv6() { 64 } else { 32 };
    IpNet::new(address, bits).unwrap_or_else(|_| address.into()).trunc()
}

/// An empty list allows every address.
pub fn allows(ranges: &[IpNet], address: IpAddr) -> bool {
    ranges.is_empty() || ranges.iter().any(|range| range.contains(&address.to_canonical()))
}
