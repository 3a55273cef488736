// Makes addresses.tsv: a fictional address for each combination of label and format that occurs on OFAC's list.
// Run it where `npm install @bitauth/libauth@3.0.0 ethers@6` ran: node addresses.mjs > addresses.tsv
import * as L from '@bitauth/libauth';
import { getAddress } from 'ethers';

let count = 0;
const bytes = (length) => L.sha512.hash(L.utf8ToBin(`fictional address ${count++}`)).slice(0, length);
const base58 = (first, ...rest) => L.encodeBase58AddressFormat(first, Uint8Array.of(...rest, ...bytes(20)));
const evm = () => `0x${L.binToHex(bytes(20))}`;

// BIP 173.
function segwit(length) {
  const words = [0, ...L.regroupBits({ bin: bytes(length), sourceWordLength: 8, resultWordLength: 5 })];
  const generators = [0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3];
  const step = (sum, word) => generators.reduce((next, term, n) => ((sum >> (25 + n)) & 1 ? next ^ term : next), ((sum & 0x1ffffff) << 5) ^ word);
  const checksum = [3, 3, 0, 2, 3, ...words, 0, 0, 0, 0, 0, 0].reduce(step, 1) ^ 1;
  return `bc1${L.encodeBech32([...words, ...[25, 20, 15, 10, 5, 0].map((shift) => (checksum >> shift) & 31)])}`;
}

// Ripple has its own Base58 alphabet.
const ripple = (text) => text.replace(/./g, (digit) => 'rpshnaf39wBUDNEGHJKLM4PQRST7VWXYZ2bcdeCg65jkm8oFqi1tuvAxyz'[L.bitcoinBase58Alphabet.indexOf(digit)]);
// Only the length and the alphabet are Monero's.
const monero = (prefix) => (prefix + L.binToBase58(bytes(64)) + L.binToBase58(bytes(64))).slice(0, 95);

const addresses = {
  ARB: [evm()],
  BCH: [base58(0), L.encodeCashAddress({ payload: bytes(20), type: 'p2pkh' }).address.split(':')[1]],
  BSC: [evm()],
  BSV: [base58(0)],
  BTG: [base58(38)],
  DASH: [base58(76)],
  ETC: [evm()],
  ETH: [evm(), getAddress(evm())],
  LTC: [base58(48), base58(50)],
  TRX: [base58(65)],
  USDC: [evm(), getAddress(evm())],
  USDT: [evm(), getAddress(evm()), base58(0), base58(5), base58(65)],
  // A small hash makes a shorter address.
  XBT: [base58(0), L.encodeBase58AddressFormat(0, Uint8Array.of(1, ...bytes(19))), base58(5), base58(65), segwit(20), segwit(32)],
  // The last is a hash. If it were also a valid public key, it would be a Lightning client's address.
  XMR: [monero('4'), monero('8'), '5a'.repeat(32)],
  XRP: [ripple(base58(0))],
  XVG: [base58(30)],
  ZEC: [base58(0x1c, 0xb8)],
};
console.log('label\taddress');
for (const [label, list] of Object.entries(addresses)) for (const address of list) console.log(`${label}\t${address}`);
