//! Tests the import, export and validation of multisig output descriptors, with the `miniscript`
//! crate as the reference implementation.

use super::{SCRIPT_TYPES, ScriptType, TestWallet, extended, fixed};
use crate::bitcoin::{
    Chain,
    multisig::{Descriptor, DescriptorError, KeyExpression},
    tests::deposit,
};
use bitcoin::{
    NetworkKind, base58,
    bip32::{ChildNumber, Xpub},
};
use miniscript::{DefiniteDescriptorKey, DescriptorPublicKey, ForEachKey};
use std::str::FromStr;
use strongroom_domain::{AddressPath, Branch, Network};

/// A descriptor as the reference implementation represents it.
type ReferenceDescriptor = miniscript::Descriptor<DescriptorPublicKey>;

#[test]
fn miniscript_derives_the_same_scripts_from_the_text() {
    for script_type in SCRIPT_TYPES {
        for (threshold, cosigners) in [(2, 3), (4, 6), (7, 10)] {
            let wallet = TestWallet::new(Network::BITCOIN, script_type, threshold, cosigners);
            let text = wallet.descriptor.export(NetworkKind::Test);
            let both =
                ReferenceDescriptor::from_str(&text).unwrap().into_single_descriptors().unwrap();
            let branches = wallet.descriptor.export_branches(NetworkKind::Test);
            for (theirs, branch) in both.iter().zip([Branch::Deposit, Branch::Change]) {
                let single = &branches[usize::from(branch == Branch::Change)];
                assert_eq!(ReferenceDescriptor::from_str(single).unwrap(), *theirs);
                for index in [0, 1, 2, 19, 77_777] {
                    let ours = wallet.descriptor.scripts(AddressPath { branch, index }).unwrap();
                    let definite = theirs.at_derivation_index(index).unwrap();
                    assert_eq!(definite.script_pubkey(), ours.output);
                    assert_eq!(leaf(&definite), ours.script);
                }
            }
            let estimated = wallet.descriptor.input_weight().0;
            let definite = both[0].at_derivation_index(0).unwrap();
            let theirs = definite.max_weight_to_satisfy().unwrap().to_wu();
            // miniscript excludes the input's 41 non-witness bytes and the witness item count. It
            // also reserves a sighash byte for each BIP 340 signature, which the default sighash
            // omits.
            let sighash_bytes =
                if script_type == ScriptType::P2tr { u64::try_from(threshold).unwrap() } else { 0 };
            assert_eq!(estimated + sighash_bytes, 4 * 41 + theirs + 1, "{script_type:?}");
        }
    }
}

/// Returns the multisig script: the only Taproot leaf, or the P2WSH witness script.
fn leaf(descriptor: &miniscript::Descriptor<DefiniteDescriptorKey>) -> bitcoin::ScriptBuf {
    if let miniscript::Descriptor::Tr(tr) = descriptor {
        return tr.leaves().next().unwrap().compute_script();
    }
    descriptor.explicit_script().unwrap()
}

#[test]
fn a_descriptor_round_trips_through_its_string() {
    for script_type in SCRIPT_TYPES {
        let wallet = TestWallet::new(Network::LITECOIN, script_type, 2, 3);
        let descriptor = &wallet.descriptor;
        assert_eq!(descriptor.to_string().parse::<Descriptor>().unwrap(), *descriptor);
        for kind in [NetworkKind::Main, NetworkKind::Test] {
            let text = descriptor.export(kind);
            assert_eq!(Descriptor::import(&text).unwrap(), *descriptor);
            // miniscript writes hardened steps as `'` instead of `h`, so the checksum differs too.
            let other = ReferenceDescriptor::from_str(&text).unwrap().to_string();
            assert!(other.contains('\''));
            assert_eq!(Descriptor::import(&other).unwrap(), *descriptor);
            let (body, sum) = text.split_once('#').unwrap();
            assert_eq!(Descriptor::import(body), Err(DescriptorError::Checksum));
            let flipped = text.replacen("48h", "49h", 1);
            assert_eq!(Descriptor::import(&flipped), Err(DescriptorError::Checksum));
            assert!(
                sum.len() == 8
                    && ReferenceDescriptor::from_str(body).unwrap().for_any_key(|_| true)
            );
        }
    }
}

/// Bitcoin Core's `listdescriptors` returns separate descriptors for receiving and for change.
#[test]
fn descriptors_for_receiving_and_change_make_one_wallet() {
    for script_type in SCRIPT_TYPES {
        let wallet = TestWallet::new(Network::BITCOIN, script_type, 2, 3);
        let [receiving, change] = wallet.descriptor.export_branches(NetworkKind::Main);
        for pair in [format!("{receiving}\n{change}\n"), format!("{change}\r\n\r\n{receiving}")] {
            assert_eq!(Descriptor::import(&pair).unwrap(), wallet.descriptor);
        }
        for alone in [&receiving, &change] {
            let error = Descriptor::import(alone).unwrap_err().to_string();
            assert!(error.contains("only one branch"), "{error}");
        }
        let other = TestWallet::new(Network::BITCOIN, script_type, 2, 4);
        let [_, theirs] = other.descriptor.export_branches(NetworkKind::Main);
        let mixed = Descriptor::import(&format!("{receiving}\n{theirs}"));
        assert_eq!(mixed, Err(DescriptorError::Pair));
        let twice = Descriptor::import(&format!("{receiving}\n{receiving}"));
        assert!(matches!(twice, Err(DescriptorError::Shape { .. })), "{twice:?}");
    }
}

#[test]
fn each_network_encodes_the_address_with_its_own_prefix() {
    for (script_type, prefix) in [(ScriptType::P2wsh, "1q"), (ScriptType::P2tr, "1p")] {
        let wallet = TestWallet::new(Network::BITCOIN, script_type, 2, 3);
        for chain in Chain::ALL.into_iter().filter(|chain| !chain.cash) {
            let address = wallet.descriptor.address(chain, deposit(0)).unwrap();
            assert!(address.as_str().starts_with(&format!("{}{prefix}", chain.hrp)));
        }
        assert_eq!(wallet.descriptor.address(Chain::ALL[0], deposit(u32::MAX)), None);
    }
}

#[test]
fn the_order_of_cosigners_does_not_change_the_wallet() {
    for script_type in SCRIPT_TYPES {
        let a = extended(1);
        let b = extended(2);
        let c = fixed(3);
        let descriptor =
            Descriptor::new(script_type, 2, vec![a.clone(), b.clone(), c.clone()]).unwrap();
        assert_eq!(descriptor, Descriptor::new(script_type, 2, vec![c, b, a]).unwrap());
        let keys: Vec<_> = descriptor.keys().iter().map(ToString::to_string).collect();
        assert!(keys.is_sorted());
    }
}

#[test]
fn unsafe_thresholds_and_duplicate_keys_are_refused() {
    let keys = |count: usize| (0..count).map(extended).collect::<Vec<_>>();
    for script_type in SCRIPT_TYPES {
        for (threshold, cosigners) in [(1, 3), (0, 3), (3, 3), (4, 3), (2, 2), (2, 11), (999, 10)] {
            let result = Descriptor::new(script_type, threshold, keys(cosigners));
            assert_eq!(result, Err(DescriptorError::Count { threshold, cosigners }));
        }
        let same = vec![extended(1), extended(2), extended(1)];
        assert_eq!(Descriptor::new(script_type, 2, same), Err(DescriptorError::SameKey));
        // Without an extended key, the wallet would have only one address.
        let flat = vec![fixed(1), fixed(2), fixed(3)];
        assert_eq!(Descriptor::new(script_type, 2, flat), Err(DescriptorError::OneAddress));
        // BIP 340 keys are x-only, so a negated key is a duplicate.
        let KeyExpression::Fixed(key) = fixed(1) else { unreachable!() };
        let negated = KeyExpression::Fixed(key.negate(&super::SIGNING));
        let signs = vec![fixed(1), negated, extended(2)];
        assert_eq!(Descriptor::new(script_type, 2, signs), Err(DescriptorError::SameKey));
        // One signature would prove possession of both a key and this child of it.
        let child = KeyExpression::Fixed(extended(2).at(AddressPath::deposit(0)).unwrap().0);
        let ghost = vec![extended(1), extended(2), child];
        assert_eq!(Descriptor::new(script_type, 2, ghost), Err(DescriptorError::SameKey));
    }
}

#[test]
fn other_kinds_of_descriptors_are_refused() {
    let [a, b, c] = [1, 2, 3].map(|number| format!("{}/<0;1>/*", extended(number)));
    let raw = fixed(4);
    let nums = super::super::script::NUMS;
    let mut sorted = [a.clone(), b.clone(), c.clone()];
    sorted.sort();
    let [first, second, third] = sorted;
    let right = format!("tr({nums},multi_a(2,{first},{second},{third}))");
    assert!(right.parse::<Descriptor>().is_ok());
    for (text, expected_text) in [
        (format!("wsh(multi(2,{a},{b},{c}))"), "another kind"),
        (format!("sh(wsh(sortedmulti(2,{a},{b},{c})))"), "another kind"),
        (format!("tr({raw},multi_a(2,{a},{b},{c}))"), "NUMS point"),
        (format!("tr({a},multi_a(2,{a},{b},{c}))"), "NUMS point"),
        (format!("tr({nums},sortedmulti_a(2,{a},{b},{c}))"), "not multi_a"),
        (format!("tr({nums},{{pk({a}),multi_a(2,{a},{b},{c})}})"), "not multi_a"),
        (format!("tr({nums},multi_a(2,{second},{first},{third}))"), "order"),
        (format!("wsh(sortedmulti(02,{a},{b},{c}))"), "threshold"),
        (format!("wsh(sortedmulti(+2,{a},{b},{c}))"), "threshold"),
        (format!("wsh(sortedmulti(2,{a},{b},{c})) "), "doesn't end after the keys"),
        (format!("wsh(sortedmulti(2,{a},{b},{c}),older(9))"), "neither a plain public key"),
        (format!("wsh(sortedmulti(2,{a},{b},{}))", extended(3)), "key 3"),
        (format!("wsh(sortedmulti(2,{a},{b},{}/0/*))", extended(3)), "key 3"),
        (format!("wsh(sortedmulti(2,{a},{b},{}/<1;0>/*))", extended(3)), "key 3"),
        (format!("wsh(sortedmulti(2,{a},{b},{}/<0;1>/*h))", extended(3)), "key 3"),
        (format!("wsh(sortedmulti(2,{a},{b},{raw}/<0;1>/*))"), "derivation steps follow"),
        (format!("wsh(sortedmulti(2,{a},{b},))"), "key 3"),
        (String::new(), "another kind"),
    ] {
        let error = text.parse::<Descriptor>().unwrap_err().to_string();
        assert!(error.contains(expected_text), "{text}: {error}");
    }
}

#[test]
fn a_key_must_have_its_origin_and_be_public() {
    let good = extended(1).to_string();
    let (_, xpub) = good.split_once(']').unwrap();
    let private = super::master(1).to_string();
    for (text, expected_text) in [
        (private.as_str(), "private key"),
        (&format!("[01234567]{private}"), "private key"),
        (xpub, "needs its origin"),
        (&format!("[01234567/48h/2h/0h]{xpub}"), "depth"),
        (&format!("[01234567/48h/2h/0h/3h]{xpub}"), "depth"),
        (&format!("[01234567/48h/2h/0h/2h/]{xpub}"), "path is invalid"),
        (&format!("[0123456/48h/2h/0h/2h]{xpub}"), "8 lower-case"),
        (&format!("[0123456g/48h/2h/0h/2h]{xpub}"), "8 lower-case"),
        (&format!("[01234567/48h/2h/0h/2h{xpub}"), "not closed"),
        (&format!("[01234567/48h/2h/0h/2h]{}", &xpub[..100]), "no extended"),
        ("03", "66 lower-case"),
        ("", "66 lower-case"),
    ] {
        let error = text.parse::<KeyExpression>().unwrap_err().to_string();
        assert!(error.contains(expected_text), "{text}: {error}");
        assert!(!error.contains("xprv"), "errors must not echo a private key");
    }
    // About one in 2,000 xpubs contains "prv" by chance, and must not be mistaken for a private
    // key.
    let mut keys = (2..).map(|number| extended(number).to_string());
    let chance = keys.find(|text| text.contains("prv")).unwrap();
    assert_eq!(chance.parse::<KeyExpression>().unwrap().to_string(), chance);
    let upper = fixed(1).to_string().to_uppercase();
    assert!(upper.parse::<KeyExpression>().is_err());
    let (source, key) = good.split_once(']').unwrap();
    for other in ['H', '\''] {
        let respelled = format!("{}]{key}", source.replace('h', &other.to_string()));
        assert_eq!(respelled.parse::<KeyExpression>().unwrap(), extended(1));
    }
}

/// Hardware wallets export extended keys with SLIP-132 version bytes, which determine the prefix.
/// Import accepts a key only if its version suits the wallet's network and script type.
#[test]
fn slip_132_keys_must_match_the_network_and_script_type() {
    let right = extended(1).to_string();
    let (origin, xpub) = right.split_once(']').unwrap();
    let bytes = base58::decode_check(xpub).unwrap();
    let [bitcoin, litecoin, test] =
        [Network::BITCOIN, Network::LITECOIN, Network::LITECOIN_REGTEST]
            .map(|network| Chain::for_network(network).unwrap());
    let wsh = ScriptType::P2wsh;
    let tr = ScriptType::P2tr;
    for (prefix, version, script_type, chain, refusal) in [
        ("xpub", "0488b21e", tr, bitcoin, None),
        ("xpub", "0488b21e", wsh, test, None),
        ("tpub", "043587cf", wsh, test, None),
        ("tpub", "043587cf", wsh, bitcoin, Some("testnets")),
        ("Zpub", "02aa7ed3", wsh, litecoin, None),
        ("Zpub", "02aa7ed3", tr, litecoin, Some("expected `xpub`")),
        ("Vpub", "02575483", wsh, test, None),
        ("Vpub", "02575483", wsh, litecoin, Some("expected `Zpub` or `xpub`")),
        ("Ltub", "019da462", wsh, litecoin, None),
        ("Ltub", "019da462", wsh, bitcoin, Some("Litecoin")),
        ("ttub", "0436f6e1", tr, test, None),
        ("Mtub", "01b26ef6", wsh, litecoin, Some("one key")),
        ("Ypub", "0295b43f", wsh, bitcoin, Some("in P2SH")),
        ("Upub", "024289ef", wsh, test, Some("in P2SH")),
        ("ypub", "049d7cb2", wsh, bitcoin, Some("one key")),
        ("upub", "044a5262", wsh, test, Some("one key")),
        ("zpub", "04b24746", wsh, bitcoin, Some("one key")),
        ("vpub", "045f1cf6", wsh, test, Some("one key")),
    ] {
        let written = [hex::decode(version).unwrap(), bytes[4..].to_vec()].concat();
        let written = format!("{origin}]{}", base58::encode_check(&written));
        assert!(written.contains(&format!("]{prefix}")), "{written}");
        let imported = KeyExpression::import(&written, script_type, &[chain]);
        match refusal {
            None => assert_eq!(imported, Ok(extended(1)), "{prefix}"),
            Some(expected_text) => {
                let error = imported.unwrap_err().to_string();
                assert!(
                    error.starts_with(&format!("`{prefix}`")) && error.contains(expected_text),
                    "{error}"
                );
            }
        }
    }
    let alone = KeyExpression::import(xpub, wsh, &[bitcoin]).unwrap_err().to_string();
    assert!(alone.contains("needs its origin"), "{alone}");
    // Electrum shows no origin, but its accounts are children of the master key.
    let master = super::master(1);
    let account = master.derive_priv(&super::SIGNING, &[ChildNumber::Hardened { index: 1 }]);
    let account = Xpub::from_priv(&super::SIGNING, &account.unwrap()).to_string();
    let whole = format!("[{}/1h]{account}", master.fingerprint(&super::SIGNING));
    assert_eq!(KeyExpression::import(&account, wsh, &[bitcoin]), whole.parse());
    assert_eq!(KeyExpression::import(&fixed(2).to_string(), wsh, &[bitcoin]), Ok(fixed(2)));
}
