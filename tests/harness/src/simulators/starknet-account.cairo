// A Starknet account that one secp256k1 key controls. For tests only: it has the interface of OpenZeppelin's
// EthAccountUpgradeable, but no upgrade, key change or outside execution.
//   constructor data  [x_low, x_high, y_low, y_high]   (the public key)
//   signature         [r_low, r_high, s_low, s_high]   over the transaction's hash; more values are ignored
//
// `starknet-account.sierra.json` was compiled from it with Cairo 2.1.0, which is in the PyPI package cairo-lang 0.12.3:
//   starknet-compile --single-file starknet-account.cairo starknet-account.sierra.json
// and lacks the debug information. The ABI in it is a text, as starknet.js writes it, because the class hash covers that.
// The hash is in `chains/src/starknet/address.rs`.

use starknet::account::Call;

#[starknet::interface]
trait IAccount<TState> {
    fn __validate__(self: @TState, calls: Array<Call>) -> felt252;
    fn __execute__(self: @TState, calls: Array<Call>) -> Array<Span<felt252>>;
    fn __validate_declare__(self: @TState, class_hash: felt252) -> felt252;
    fn __validate_deploy__(
        self: @TState, class_hash: felt252, salt: felt252, key_x: u256, key_y: u256
    ) -> felt252;
    fn is_valid_signature(self: @TState, hash: felt252, signature: Array<felt252>) -> felt252;
    fn get_public_key(self: @TState) -> (u256, u256);
    fn supports_interface(self: @TState, interface_id: felt252) -> bool;
}

#[starknet::contract]
mod Secp256k1Account {
    use array::{ArrayTrait, SpanTrait};
    use box::BoxTrait;
    use math::u256_div_mod_n;
    use option::OptionTrait;
    use starknet::account::Call;
    use starknet::secp256_trait::{Secp256PointTrait, Secp256Trait, is_signature_entry_valid};
    use starknet::secp256k1::{Secp256k1Impl, Secp256k1Point, Secp256k1PointImpl};
    use starknet::{get_caller_address, get_tx_info};
    use traits::{Into, TryInto};
    use zeroable::Zeroable;

    // The interface number of SNIP-6 accounts, and of SNIP-5 itself.
    const ACCOUNT_ID: felt252 = 0x2ceccef7f994940b3962a6c67e0ba4fcd37df7d131417c604f91e03caecc1cd;
    const INTROSPECTION_ID: felt252 =
        0x3f918d17e5ee77373b56385708f855659a07f75997f365cf87748628532a055;

    #[storage]
    struct Storage {
        key_x: u256,
        key_y: u256,
    }

    #[constructor]
    fn constructor(ref self: ContractState, key_x: u256, key_y: u256) {
        point(key_x, key_y); // stops here if the key is not on the curve
        self.key_x.write(key_x);
        self.key_y.write(key_y);
    }

    #[external(v0)]
    impl Account of super::IAccount<ContractState> {
        fn __validate__(self: @ContractState, calls: Array<Call>) -> felt252 {
            check_transaction(self)
        }

        fn __validate_declare__(self: @ContractState, class_hash: felt252) -> felt252 {
            check_transaction(self)
        }

        fn __validate_deploy__(
            self: @ContractState, class_hash: felt252, salt: felt252, key_x: u256, key_y: u256
        ) -> felt252 {
            check_transaction(self)
        }

        fn __execute__(self: @ContractState, calls: Array<Call>) -> Array<Span<felt252>> {
            // Only the network itself may start this, after __validate__. Its address is 0.
            assert(get_caller_address().is_zero(), 'account: invalid caller');
            let mut calls = calls;
            let mut results = ArrayTrait::new();
            loop {
                match calls.pop_front() {
                    Option::Some(call) => {
                        let Call{to, selector, calldata } = call;
                        results
                            .append(
                                starknet::call_contract_syscall(to, selector, calldata.span())
                                    .unwrap_syscall()
                            );
                    },
                    Option::None(_) => {
                        break ();
                    },
                };
            };
            results
        }

        fn is_valid_signature(
            self: @ContractState, hash: felt252, signature: Array<felt252>
        ) -> felt252 {
            if signed(self, hash, signature.span()) {
                starknet::VALIDATED
            } else {
                0
            }
        }

        fn get_public_key(self: @ContractState) -> (u256, u256) {
            (self.key_x.read(), self.key_y.read())
        }

        fn supports_interface(self: @ContractState, interface_id: felt252) -> bool {
            interface_id == ACCOUNT_ID || interface_id == INTROSPECTION_ID
        }
    }

    fn check_transaction(self: @ContractState) -> felt252 {
        let info = get_tx_info().unbox();
        assert(signed(self, info.transaction_hash, info.signature), 'account: invalid signature');
        starknet::VALIDATED
    }

    fn point(x: u256, y: u256) -> Secp256k1Point {
        Secp256k1Impl::secp256_ec_new_syscall(x, y).unwrap_syscall().expect('key not on the curve')
    }

    // The usual ECDSA check: R = (hash / s) * G + (r / s) * key, and R.x must be r.
    fn signed(self: @ContractState, hash: felt252, signature: Span<felt252>) -> bool {
        if signature.len() < 4 {
            return false;
        }
        let r = u256 {
            low: (*signature.at(0)).try_into().unwrap(),
            high: (*signature.at(1)).try_into().unwrap()
        };
        let s = u256 {
            low: (*signature.at(2)).try_into().unwrap(),
            high: (*signature.at(3)).try_into().unwrap()
        };
        if !is_signature_entry_valid::<Secp256k1Point>(r)
            || !is_signature_entry_valid::<Secp256k1Point>(s) {
            return false;
        }
        let n = Secp256k1Impl::get_curve_size();
        let by_s = s.try_into().unwrap();
        let u1 = u256_div_mod_n(hash.into(), by_s, n.try_into().unwrap()).unwrap();
        let u2 = u256_div_mod_n(r, by_s, n.try_into().unwrap()).unwrap();
        let from_hash = Secp256k1Impl::get_generator_point().mul(u1).unwrap_syscall();
        let from_key = point(self.key_x.read(), self.key_y.read()).mul(u2).unwrap_syscall();
        let (x, _) = from_hash.add(from_key).unwrap_syscall().get_coordinates().unwrap_syscall();
        x % n == r
    }
}
