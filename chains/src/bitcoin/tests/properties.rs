//! Property tests of coin selection, transaction building, addresses and decoding on the segwit
//! chains. `cash.rs` covers Bitcoin Cash.

use super::*;
use crate::bitcoin::{SelectionError, WeightUnits, decode_signed, fee, weight};
use bitcoin::{Transaction, consensus::encode::deserialize};
use proptest::{collection::vec, prelude::*, sample::Index};

fn any_chain() -> impl Strategy<Value = &'static Chain> {
    let segwit = Chain::ALL.into_iter().filter(|chain| !chain.cash);
    proptest::sample::select(segwit.collect::<Vec<_>>())
}

fn any_destination() -> impl Strategy<Value = Destination> {
    prop_oneof![
        any::<[u8; 20]>().prop_map(Destination::P2pkh),
        any::<[u8; 20]>().prop_map(Destination::P2sh),
        any::<[u8; 20]>().prop_map(Destination::P2wpkh),
        any::<[u8; 32]>().prop_map(Destination::P2wsh),
        (100u32..200).prop_map(|n| Destination::p2tr(&public_key(deposit(n))).unwrap()),
        // A deposit address of the wallet.
        (0u32..8).prop_map(|n| Destination::p2tr(&public_key(deposit(n))).unwrap()),
    ]
}

fn any_utxos() -> impl Strategy<Value = Vec<Utxo>> {
    vec(1u64..2_000_000, 0..9)
        .prop_map(|amounts| (0..).zip(amounts).map(|(n, units)| utxo(n, units)).collect())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Selects UTXOs, builds and signs, and checks the result of each step against the intent.
    #[test]
    fn built_transactions_match_the_intent(
        chain in any_chain(),
        to in any_destination(),
        utxos in any_utxos(),
        amount in 6_000u64..3_000_000,
        rate in 1_000u64..30_000,
        max_fee in 0u64..100_000,
    ) {
        let wallet = TestWallet::on(chain.network);
        let intent = wallet.intent(to, amount, max_fee);
        let mut wanted = request(chain, to, amount, &utxos);
        wanted.rate = SatPerKvb(rate);
        wanted.max_fee = intent.max_fee;
        let plan = match select(&wanted) {
            Ok(plan) => plan,
            Err(SelectionError::Insufficient { available, needed }) => {
                prop_assert!(available < needed);
                return Ok(());
            }
            Err(SelectionError::AboveMaxFee { fee, max_fee }) => {
                prop_assert!(fee > max_fee);
                return Ok(());
            }
            Err(other) => return Err(TestCaseError::fail(other.to_string())),
        };
        let unsigned =
            build(chain, &intent, &plan, CHANGE, |path| Some(public_key(path))).unwrap();
        let bytes = unsigned.to_bytes();
        prop_assert_eq!(&UnsignedTx::parse(chain, bytes.as_slice()).unwrap(), &unsigned);
        let decoded = wallet.read(&unsigned);
        prop_assert_eq!(decoded.payments, [super::expected_payment(&intent)]);
        prop_assert_eq!(decoded.cost, plan.fee);

        let signed = unsigned.assemble(&wallet.sign(&unsigned)).unwrap();
        prop_assert_eq!(signed.id, unsigned.id());
        let view = decode_signed(chain, signed.raw.as_slice()).unwrap();
        prop_assert_eq!(view.spends, plan.inputs.iter().map(|c| c.outpoint.clone()).collect::<Vec<_>>());
        prop_assert!(view.pays.contains(&(Some(intent.destination), intent.amount)));

        // The planned weight is that of the signed transaction.
        let transaction: Transaction = deserialize(signed.raw.as_slice()).unwrap();
        let scripts: Vec<usize> = transaction.output.iter().map(|o| o.script_pubkey.len()).collect();
        let estimated = weight(transaction.input.len(), &scripts).unwrap();
        prop_assert_eq!(estimated, WeightUnits(transaction.weight().to_wu()));
        prop_assert!(plan.fee >= sats(fee(estimated, SatPerKvb(rate)).unwrap()));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    /// The fee is within the max fee, the sums balance, no output is dust, and no UTXO is used twice.
    #[test]
    fn selection_conserves_value_and_respects_the_limits(
        chain in any_chain(),
        to in any_destination(),
        utxos in any_utxos(),
        kept in 0usize..3,
        amount in 1u64..3_000_000,
        rate in 0u64..100_000,
        max_fee in 0u64..200_000,
    ) {
        let (keep, free) = utxos.split_at(kept.min(utxos.len()));
        let mut wanted = request(chain, to, amount, free);
        wanted.keep = keep;
        wanted.rate = SatPerKvb(rate);
        wanted.max_fee = sats(max_fee);
        let Ok(plan) = select(&wanted) else { return Ok(()) };
        let sum = plan.inputs.iter().fold(0, |sum, utxo| sum + utxo.amount.units());
        let change = plan.change.unwrap_or(Amount::ZERO);
        prop_assert_eq!(sum, u128::from(amount) + change.units() + plan.fee.units());
        prop_assert!(plan.fee <= sats(max_fee));
        prop_assert!(keep.iter().all(|utxo| plan.inputs.contains(utxo)));
        prop_assert!(plan.inputs.windows(2).all(|pair| pair[0].outpoint < pair[1].outpoint));
        prop_assert!(plan.inputs.iter().all(|utxo| utxos.contains(utxo)));
        let mut scripts = vec![to.script().len()];
        if let Some(change) = plan.change {
            scripts.push(34); // The length of a P2TR script.
            prop_assert!(change >= sats(chain.dust_rate.0 * 110 / 1_000));
        }
        let size = weight(plan.inputs.len(), &scripts).unwrap();
        prop_assert!(plan.fee >= sats(fee(size, SatPerKvb(rate)).unwrap()));
    }

    #[test]
    fn every_address_round_trips_through_its_string(chain in any_chain(), to in any_destination()) {
        let address = to.address(chain).unwrap();
        prop_assert_eq!(Destination::parse(chain, address.as_str()), Ok(to));
        prop_assert_eq!(Destination::from_script(&to.script()), Some(to));
    }

    /// A single wrong character never produces another valid address. BIP 173 guarantees this, and
    /// base58check misses an error with a probability of 2^-32.
    #[test]
    fn an_address_with_a_typing_error_is_refused(
        chain in any_chain(),
        to in any_destination(),
        at in any::<Index>(),
        typed in proptest::char::range('0', 'z'),
    ) {
        let mut text: Vec<char> = to.address(chain).unwrap().as_str().chars().collect();
        let at = at.index(text.len());
        prop_assume!(text[at] != typed);
        text[at] = typed;
        let text: String = text.into_iter().collect();
        prop_assert!(Destination::parse(chain, &text).is_err(), "{text}");
    }

    #[test]
    fn decoders_refuse_invalid_bytes_without_a_panic(
        noise in vec(any::<u8>(), 0..300),
        changes in vec((any::<Index>(), any::<u8>()), 0..6),
        cut in any::<Index>(),
        text in ".{0,110}",
    ) {
        let wallet = TestWallet::on(Network::BITCOIN);
        let unsigned = wallet.example();
        let signed = unsigned.assemble(&wallet.sign(&unsigned)).unwrap();
        for mut bytes in [noise.clone(), unsigned.to_bytes().0, signed.raw.0] {
            for (at, byte) in &changes {
                if !bytes.is_empty() {
                    let at = at.index(bytes.len());
                    bytes[at] = *byte;
                }
            }
            bytes.truncate(cut.index(bytes.len() + 1).max(bytes.len() / 2));
            if let Ok(read) = UnsignedTx::parse(wallet.chain, &bytes) {
                let _ = read.decode(&|address| wallet.owns(address));
            }
            let _ = decode_signed(wallet.chain, &bytes);
            let _ = unsigned.check_signed(&bytes.into());
        }
        let _ = Destination::parse(wallet.chain, &text);
    }
}

/// The sighash commits to every bit of an accepted PSBT, so a signature for a tampered copy is
/// invalid for the original.
#[test]
fn every_bit_flip_is_refused_or_changes_the_sighash() {
    let wallet = TestWallet::on(Network::LITECOIN_REGTEST);
    let unsigned = wallet.example();
    let owns = |address: &Address| wallet.owns(address);
    let before = unsigned.digests().unwrap();
    let bytes = unsigned.to_bytes().0;
    let mut read = 0;
    for at in 0..bytes.len() {
        for bit in 0..8 {
            let mut changed = bytes.clone();
            changed[at] ^= 1 << bit;
            let Ok(other) = UnsignedTx::parse(wallet.chain, &changed) else { continue };
            if other.decode(&owns).is_err() {
                continue;
            }
            read += 1;
            assert_ne!(other.digests().unwrap(), before, "byte {at}, bit {bit}");
        }
    }
    assert!(read > 0, "amounts and the destination can be changed to other valid ones");
}
