//! The clients of chain nodes with real nodes. Tests don't depend on how long anything takes.

mod bitcoin;
mod cash;
mod ethereum;
mod litecoin;
mod multicall;
mod outages;
mod port;
mod taproot;
mod testnets;
