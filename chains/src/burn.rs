//! Refuses withdrawals to addresses from which funds can never be spent.
//!
//! This is separate from parsing, because such addresses are valid elsewhere: as the source of a
//! mint, or as the target of an allowlisted contract call. Destinations that only a node can
//! recognize are rejected when the withdrawal is simulated.

use crate::family;
use strongroom_domain::{ErrorCode, Intent, Refusal, reasons};

/// Returns whether `hash` has so many zero bytes that no key or script for it can be found. For a
/// 20-byte hash, the search would take about 2^116 attempts.
pub(crate) fn is_mostly_zero(hash: &[u8]) -> bool {
    hash.iter().filter(|byte| **byte != 0).count() <= 4
}

/// Refuses a plain withdrawal to a burn address, even an allowlisted one.
pub(crate) fn check_destination(intent: &Intent) -> Result<(), Refusal> {
    let Intent { network, destination, call, .. } = intent;
    if call.is_none()
        && family(*network).is_ok_and(|family| family.is_burn_address(*network, destination))
    {
        let reason = reasons::destination_burns_funds(destination);
        return Err(Refusal::new(ErrorCode::DestinationRejects, reason));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{check::tests::ApprovedWithdrawal, parse_address};
    use strongroom_domain::Network;

    #[test]
    fn burn_addresses_are_refused_on_every_family() {
        for (network, address) in [
            (Network::ETHEREUM, "0x0000000000000000000000000000000000000000"),
            (Network::ETHEREUM, "0x0000000000000000000000000000000000000100"),
            (Network::ETHEREUM, "0x000000000000000000000000000000000000dEaD"),
            (Network::ETHEREUM, "0xeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee"),
            (Network::ETHEREUM, "0xfffffffffffffffffffffffffffffffffffffffe"),
            (Network::ETHEREUM, "0x00000961Ef480Eb55e80D19ad83579A64c007002"),
            (Network::OPTIMISM, "0x4200000000000000000000000000000000000015"),
            (Network::BITCOIN, "1111111111111111111114oLvT2"),
            (Network::BITCOIN, "1BitcoinEaterAddressDontSendf59kuE"),
            (Network::BITCOIN, "1CounterpartyXXXXXXXXXXXXXXXUWLpVr"),
            (Network::LITECOIN, "ltc1qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqp9ysmq"),
            (Network::TRON, "T9yD14Nj9j7xAB4dbGeiX9h8unkKHxuWwb"),
            (Network::TRON, "TLsV52sRDL79HXGGm9yzwKibb6BeruhUzy"),
            (Network::SOLANA, "11111111111111111111111111111111"),
            (Network::SOLANA, "1nc1nerator11111111111111111111111111111111"),
            (Network::SOLANA, "ComputeBudget111111111111111111111111111111"),
            (Network::CARDANO, "addr1vyqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqkdl5mw"),
            (Network::STARKNET, &format!("0x{:0>64}", "dead")),
            (Network::STARKNET, &format!("0x{:0>64}", "7e".repeat(20))),
        ] {
            let mut intent = ApprovedWithdrawal::on(network).intent;
            assert_eq!(check_destination(&intent), Ok(()), "{}", intent.destination);
            intent.destination = parse_address(network, address).unwrap();
            let code = check_destination(&intent).map_err(|refusal| refusal.code);
            assert_eq!(code, Err(ErrorCode::DestinationRejects), "{address}");
        }
    }

    #[test]
    fn a_vanity_address_is_accepted() {
        let mut intent = ApprovedWithdrawal::on(Network::ETHEREUM).intent;
        intent.destination = format!("0x{:0>40}", "12".repeat(10)).parse().unwrap();
        assert_eq!(check_destination(&intent), Ok(()));
    }
}
