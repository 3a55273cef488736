//! Detects whether an air-gapped signer's host has a network interface that is up (Linux only).
//!
//! The air-gap commands check this first, and exit without prompting for a passphrase if it does.

use std::{fs, io};

/// The loopback interface, which can't reach other hosts.
const LOOPBACK: &str = "lo";
/// The flag of an interface that is up (`IFF_UP`, netdevice(7)).
const FLAG_UP: u32 = 1;

/// Returns the names of the interfaces that are up, except loopback. This fails closed: an
/// interface whose flags can't be read counts as up.
pub fn interfaces_up() -> io::Result<Vec<String>> {
    let table = fs::read_to_string("/proc/self/net/dev")?;
    let read_flags = |name: &str| fs::read_to_string(format!("/sys/class/net/{name}/flags")).ok();
    Ok(up(&table, read_flags))
}

/// Returns the interfaces in `table`, the contents of `/proc/self/net/dev`, that are up.
fn up(table: &str, read_flags: impl Fn(&str) -> Option<String>) -> Vec<String> {
    // Two header lines, then one line per interface, such as `eth0: 12 3 …`.
    let names = table.lines().skip(2).filter_map(|line| Some(line.split_once(':')?.0.trim()));
    let is_up = |name: &&str| {
        let text = read_flags(name);
        let digits = text.as_deref().and_then(|text| text.trim().strip_prefix("0x"));
        let flags = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
        flags.is_none_or(|flags| flags & FLAG_UP != 0)
    };
    names.filter(|name| *name != LOOPBACK).filter(is_up).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::up;

    #[test]
    fn only_a_host_whose_interfaces_are_down_has_no_network() {
        let table = "Inter-| Receive\n face |bytes\n    lo: 1 2\n  eth0: 0 0\n wlan0: 0 0\n";
        let up_if_eth0_has = |eth0: Option<&str>| {
            up(table, |name| match name {
                "lo" => Some("0x9\n".to_owned()),
                "eth0" => eth0.map(str::to_owned),
                _ => Some("0x1002\n".to_owned()),
            })
        };
        assert!(up_if_eth0_has(Some("0x1002\n")).is_empty());
        for flags in [Some("0x1003\n"), Some("?"), None] {
            assert_eq!(up_if_eth0_has(flags), ["eth0"], "{flags:?}");
        }
    }
}
