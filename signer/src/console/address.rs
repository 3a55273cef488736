//! `strongroom-signer verify-address`: derives a wallet address from this signer's own key material.
//!
//! A compromised server could show a false deposit address, so operators use this command to verify
//! one independently.

use clap::Args;
use serde_json::json;
use strongroom_domain::{
    Address, AddressPath, Branch, IdOrLabel, KeyId,
    key::{ActiveKey, KeyScheme},
};
use strongroom_keystore::pkcs11::KeyKind;
use strongroom_signer::own_address::{AddressQuery, WalletKey};

use super::{OpenedSigner, ResultPrinter, files::SignerConfigFile};
use crate::BoxError;

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The wallet's label or ID
    #[arg(long)]
    wallet: IdOrLabel,
    /// The index of a deposit address
    #[arg(long, conflicts_with = "address", required_unless_present = "address")]
    index: Option<u32>,
    /// Show the change address at this index instead
    #[arg(long, requires = "index")]
    change: bool,
    /// Check whether this address belongs to the wallet
    #[arg(long)]
    address: Option<Address>,
}

/// Runs the command. It is safe while the signer runs, but may miss the newest log entries, because
/// the signer buffers up to 1 MiB of them.
pub(crate) fn address(arguments: &Arguments, printer: ResultPrinter) -> Result<(), BoxError> {
    let branch = if arguments.change { Branch::Change } else { Branch::Deposit };
    let query = match (arguments.index, arguments.address.clone()) {
        (Some(index), _) => AddressQuery::At(AddressPath { branch, index }),
        (None, Some(address)) => AddressQuery::Text(address),
        (None, None) => return Err("add --index or --address".into()),
    };
    let opened = OpenedSigner::open(arguments.file.read_as_owner()?)?;
    let state = opened.verified.state();
    let id = opened.find_wallet(&arguments.wallet)?;
    let wallet = WalletKey::from_state(state, id)?;
    let own_public_key = public_key(&opened, wallet.key, wallet.active)?;
    let own_address = wallet.derive(&own_public_key, &query)?;
    let (address, path, network) = (own_address.address, own_address.path, own_address.network);
    let last = state.head.position;
    let text = format!(
        "address  {address}\npath     {path}\nnetwork  {network}\nwallet   {id}\n\
         derived from this signer's own key, and equal to the log (entry {last})"
    );
    let result = json!({
        "address": address, "path": path, "network": network, "wallet": id, "position": last,
    });
    printer.print(&result, &text)
}

/// Returns the public key from this signer's own share or HSM key, rather than from the log.
fn public_key(opened: &OpenedSigner, key: KeyId, active: &ActiveKey) -> Result<Vec<u8>, BoxError> {
    let protocol = active.plan.protocol;
    if let Some(kind) = KeyKind::for_protocol(protocol) {
        let hsm = opened.stores.hsm.as_ref().ok_or("signer.toml has no [hsm]")?;
        let waivers = active.plan.waivers.clone();
        let hsm_key = hsm.run(move |hsm| hsm.public_key(kind, key.0, &waivers))?;
        return Ok(hsm_key.public.to_bytes().0);
    }
    if protocol.scheme() != KeyScheme::Threshold {
        return Err(
            format!("a signer can't show the addresses of a {} key", protocol.name()).into()
        );
    }
    Ok(opened
        .share_name(active)
        .load(&opened.sealer, &opened.config.data, protocol)?
        .share
        .public_key())
}
