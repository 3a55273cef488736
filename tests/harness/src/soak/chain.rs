//! Reads the payments in all blocks directly from the chain nodes, without relying on the server.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::setup::SoakWallet;
use crate::prelude::*;
use crate::steps::NodeFamily;
use strongroom_sandbox::deployment::Networks;

/// How many times each amount arrived at a wallet's destination. Each withdrawal has a unique
/// amount.
pub(super) type Paid = BTreeMap<u128, u32>;

/// Returns the payments to a wallet's destination. Where the node reports only balances, a total
/// other than that of the `expected` amounts counts as a single payment.
pub(super) fn paid(networks: &Networks, wallet: &SoakWallet, expected: &[u128]) -> Paid {
    let network = wallet.custody.network;
    let contract = wallet.token.as_ref().map(|token| token.contract.as_str());
    match (network.into(), contract) {
        (NodeFamily::Bitcoin, _) => coins(networks, wallet),
        (NodeFamily::Evm, None) => ether(networks, wallet),
        (NodeFamily::Evm, Some(contract)) => erc20(networks, contract, &wallet.destination),
        (NodeFamily::Lightning, _) => {
            tally(wallet.invoices.values().map(|invoice| networks.lightning().received(invoice)))
        }
        (NodeFamily::Solana | NodeFamily::Tron | NodeFamily::Cardano | NodeFamily::Starknet, _) => {
            let owners = wallet.token.iter().map(|token| &token.sink).chain([&wallet.destination]);
            let total: u128 = owners.map(|owner| networks.balance(network, contract, owner)).sum();
            let is_expected = total == expected.iter().sum::<u128>();
            tally(if is_expected { expected.to_vec() } else { vec![total] })
        }
    }
}

fn tally(amounts: impl IntoIterator<Item = u128>) -> Paid {
    let mut paid = Paid::new();
    for amount in amounts {
        *paid.entry(amount).or_default() += 1;
    }
    paid
}

fn erc20(networks: &Networks, contract: &str, to: &str) -> Paid {
    let to = format!("0x{:0>64}", to.trim_start_matches("0x"));
    let filter = json!({ "fromBlock": "0x0", "address": contract, "topics": [null, null, to] });
    let logs = networks.ethereum.must("eth_getLogs", json!([filter]));
    tally(each(&logs).map(|log| number(&log["data"])))
}

fn coins(networks: &Networks, wallet: &SoakWallet) -> Paid {
    let node = networks.utxo(wallet.custody.network);
    let mut paid = Paid::new();
    for height in wallet.first_block..=node.height() {
        let block = node.must("getblock", json!([node.block_hash(height), 2]));
        for output in each(&block["tx"]).flat_map(|transaction| each(&transaction["vout"])) {
            let script = &output["scriptPubKey"];
            // Bitcoin Core 22 replaced the list with a single address.
            let to = script.get("address").unwrap_or(&script["addresses"][0]);
            if *to == wallet.destination.as_str() {
                let text = output["value"].to_string();
                let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
                let amount = format!("{whole}{fraction:0<8}").parse().expect("an amount");
                *paid.entry(amount).or_default() += 1;
            }
        }
    }
    paid
}

fn ether(networks: &Networks, wallet: &SoakWallet) -> Paid {
    let node = &networks.ethereum;
    let mut paid = Paid::new();
    let last = number(&node.must("eth_blockNumber", json!([])));
    for height in wallet.first_block.into()..=last {
        let block = node.must("eth_getBlockByNumber", json!([format!("{height:#x}"), true]));
        for transaction in each(&block["transactions"]) {
            let to = transaction["to"].as_str().unwrap_or_default();
            if to.eq_ignore_ascii_case(&wallet.destination) {
                *paid.entry(number(&transaction["value"])).or_default() += 1;
            }
        }
    }
    paid
}

fn each(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn number(text: &Value) -> u128 {
    let text = text.as_str().expect("a number as text");
    u128::from_str_radix(text.trim_start_matches("0x"), 16).expect("a number")
}
