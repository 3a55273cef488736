//! Reads recovery sheets, checks them against each other, and derives the wallet's addresses.
//!
//! A *recovery sheet* is a JSON file with the public data of one key share's backup. It is
//! untrusted. This module rejects contradictions, and [`crate::key`] then verifies the public key,
//! from which every address follows.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{Write, stderr},
    path::{Path, PathBuf},
};

use clap::Args;
use strongroom_chains::{address_at, family};
use strongroom_domain::{Address, AddressPath, Branch, Bytes, Network, key::Protocol};
use strongroom_shards::RecoverySheet;

use crate::{BoxError, read_json};

#[derive(Args)]
pub(crate) struct SheetArguments {
    /// A recovery sheet. Repeat it for each share, in the order in which you enter the shards
    #[arg(long = "sheet", value_name = "FILE", required = true)]
    sheets: Vec<PathBuf>,
    /// The network. By default, that of the first wallet on the sheets
    #[arg(long, value_name = "NAME")]
    network: Option<Network>,
    /// Required: how many deposit addresses the wallet ever issued, rounded up generously
    // Optional for the parser, so that the error can quote the sheets.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
}

/// The public side of the wallet to recover.
pub(crate) struct Wallet {
    pub(crate) protocol: Protocol,
    pub(crate) public_key: Bytes,
    /// The number of shares that rebuild the key.
    pub(crate) threshold: u16,
    pub(crate) network: Network,
    /// Sheets of distinct shares of the same key and epoch, in the order of the command line.
    pub(crate) sheets: Vec<RecoverySheet>,
    /// The addresses to cover: deposit addresses first, then change addresses.
    pub(crate) addresses: BTreeMap<AddressPath, Address>,
}

impl Wallet {
    /// Reads and cross-checks the sheets, and reports the covered range on standard error.
    pub(crate) fn read(arguments: &SheetArguments) -> Result<Self, BoxError> {
        let mut sheets: Vec<RecoverySheet> = Vec::new();
        for path in &arguments.sheets {
            let sheet = read_sheet(path)?;
            for (earlier, earlier_path) in sheets.iter().zip(&arguments.sheets) {
                if let Some(conflict) = conflict(earlier, &sheet) {
                    let (first, second) = (earlier_path.display(), path.display());
                    return Err(format!("{first} and {second} {conflict}").into());
                }
            }
            sheets.push(sheet);
        }
        let RecoverySheet { protocol, public_key, threshold, .. } =
            sheets.first().ok_or("name a recovery sheet with --sheet")?.clone();
        let wallets = || sheets.iter().flat_map(|sheet| &sheet.wallets);
        let network = arguments.network.or_else(|| Some(wallets().next()?.network));
        let network = network.ok_or("the key had no wallet at the backup: add --network")?;
        check_network(protocol, network)?;
        let issued = wallets().map(|wallet| wallet.address_count).max().unwrap_or(0);
        let count = arguments.count.ok_or_else(|| {
            format!(
                "add --count: the number of deposit addresses that the wallet ever issued, rounded \
                 up generously. The sheets count {issued}, but only up to the backup, and funds at \
                 addresses beyond --count stay behind unnoticed"
            )
        })?;
        let changes = match family(network)?.change_path() {
            Some(_) => wallets().map(|wallet| wallet.change_count).fold(1, u32::max).min(count),
            None => 0,
        };
        let change = |index| AddressPath { branch: Branch::Change, index };
        let mut addresses = BTreeMap::new();
        for path in (0..count).map(AddressPath::deposit).chain((0..changes).map(change)) {
            addresses.insert(path, address_at(network, (protocol, public_key.as_slice()), path)?);
        }
        let first = addresses.get(&AddressPath::OMNIBUS).ok_or("--count must be at least 1")?;
        let mut out = stderr();
        writeln!(out, "covering {count} deposit addresses on {network}, from {first}")?;
        if count < issued {
            writeln!(out, "warning: the sheets count {issued} addresses, so --count omits some")?;
        }
        let networks: BTreeSet<_> = wallets().map(|wallet| wallet.network).collect();
        for sibling in networks.into_iter().filter(|other| *other != network) {
            writeln!(out, "the key has another wallet: repeat this with --network {sibling}")?;
        }
        Ok(Self { protocol, public_key, threshold, network, sheets, addresses })
    }

    /// Returns the path of each covered address.
    pub(crate) fn paths(&self) -> Paths<'_> {
        Paths(self.addresses.iter().map(|(path, address)| (address, *path)).collect())
    }
}

/// A wallet's paths, by address.
pub(crate) struct Paths<'a>(BTreeMap<&'a Address, AddressPath>);

impl Paths<'_> {
    /// Returns the path of an address in the chain data.
    pub(crate) fn find(&self, address: &Address) -> Result<AddressPath, BoxError> {
        let unknown = || format!("{address} is not an address of the wallet: check --count");
        Ok(*self.0.get(address).ok_or_else(unknown)?)
    }
}

/// Reads a sheet, and checks that it doesn't contradict itself.
fn read_sheet(path: &Path) -> Result<RecoverySheet, BoxError> {
    let sheet: RecoverySheet = read_json(path, "a recovery sheet")?;
    let name = path.display();
    if sheet.format != RecoverySheet::FORMAT {
        return Err(format!("{name} is not in the format {}", RecoverySheet::FORMAT).into());
    }
    let altered = |what: &str| format!("{name} was altered: {what}. Use another copy");
    if sheet.threshold < 2 || sheet.commitment.len() < 2 || sheet.participant == 0 {
        return Err(altered("a threshold or the participant is out of range").into());
    }
    for wallet in &sheet.wallets {
        let key = (sheet.protocol, sheet.public_key.as_slice());
        let derived = address_at(wallet.network, key, AddressPath::OMNIBUS);
        if derived.ok().as_ref() != Some(&wallet.first_address) {
            return Err(altered("its first address doesn't follow from its public key").into());
        }
    }
    Ok(sheet)
}

/// Explains why two sheets can't be used together.
fn conflict(one: &RecoverySheet, other: &RecoverySheet) -> Option<String> {
    if one.key != other.key {
        return Some(format!("are of different keys, {} and {}", one.key, other.key));
    }
    if one.epoch != other.epoch {
        return Some(format!(
            "are of different epochs, {} and {}: only shares of one epoch rebuild the key",
            one.epoch, other.epoch
        ));
    }
    let networks = one.wallets.first().zip(other.wallets.first());
    if (one.protocol, &one.public_key, one.threshold)
        != (other.protocol, &other.public_key, other.threshold)
        || networks.is_some_and(|(one, other)| one.network != other.network)
    {
        return Some("describe the same key differently, so one was altered".to_owned());
    }
    (one.participant == other.participant).then(|| {
        format!("are of the same share, {}: use another participant's sheet", one.participant)
    })
}

/// Rejects a network on which such a key holds no funds. Two protocols share secp256k1 but derive
/// different addresses, so the public key alone wouldn't reveal a mix-up.
fn check_network(protocol: Protocol, network: Network) -> Result<(), BoxError> {
    if network.has_own_node() {
        let advice = "recover them with its seed and channel backup";
        return Err(format!("the funds on {network} are in your own node: {advice}").into());
    }
    if protocol != Protocol::default_mpc(network.signs()) {
        return Err(format!("a {} key has no MPC wallet on {network}", protocol.name()).into());
    }
    Ok(())
}
