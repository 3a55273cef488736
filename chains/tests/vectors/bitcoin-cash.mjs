// Makes bitcoin-cash.json with libauth, which shares no code with ours, and has its virtual machine check each
// transaction. Run it where `npm install @bitauth/libauth@3.0.0` ran: node bitcoin-cash.mjs > bitcoin-cash.json
import * as L from '@bitauth/libauth';

const vm = L.createVirtualMachineBCH(true); // true: also what nodes relay
const text = (bytes) => L.binToHex(bytes);

// The keys of the tests' wallet. A device has one key for all addresses.
const secret = (path) => L.sha256.hash(L.utf8ToBin(`a public secret: ${path}`));
const publicKey = (path) => L.secp256k1.derivePublicKeyCompressed(secret(path));
const p2pkh = (hash) => L.flattenBinArray([L.hexToBin('76a914'), hash, L.hexToBin('88ac')]);
const p2sh = (hash) => L.flattenBinArray([L.hexToBin('a914'), hash, L.hexToBin('87')]);

// What locks an address: the key that signs, what the input reveals, the spent output's script, and what is signed of it.
const locks = {
  key: (path) => {
    const locking = p2pkh(L.hash160(publicKey(path)));
    return { key: secret(path), revealed: publicKey(path), locking, covered: locking };
  },
  script: (path) => {
    const place = L.flattenBinArray(path.split('/').map((step) => L.numberToBinUint32BE(Number(step))));
    const [drop, checksig] = ['75', 'ac'].map((opcode) => L.hexToBin(opcode));
    const revealed = L.flattenBinArray([L.encodeDataPush(place), drop, L.encodeDataPush(publicKey('0/0')), checksig]);
    return { key: secret('0/0'), revealed, locking: p2sh(L.hash160(revealed)), covered: revealed };
  },
};

const coin = (n, amount) => ({ txid: text(L.sha256.hash(Uint8Array.of(n))), vout: n, amount, path: `0/${n}` });

// `type` is the hash type of the signatures, and `sign` makes them. `coins` are in the order of BIP 69.
function payment(kind, coins, { to, amount, change }, type = 0x61, sign = L.secp256k1.signMessageHashDER) {
  const lock = locks[kind];
  const outputs = [
    { lockingBytecode: L.cashAddressToLockingBytecode(to).bytecode, valueSatoshis: BigInt(amount) },
    { lockingBytecode: lock('1/7').locking, valueSatoshis: BigInt(change) },
  ].sort((a, b) => Number(a.valueSatoshis - b.valueSatoshis));
  const inputs = coins.map((coin) => ({
    outpointTransactionHash: L.hexToBin(coin.txid),
    outpointIndex: coin.vout,
    sequenceNumber: 0xfffffffd,
    unlockingBytecode: new Uint8Array(),
  }));
  const transaction = { version: 2, locktime: 0, inputs, outputs };
  const sourceOutputs = coins.map((coin) => ({
    lockingBytecode: lock(coin.path).locking,
    valueSatoshis: BigInt(coin.amount),
  }));
  const hashes = coins.map((coin, inputIndex) => {
    const covered = { coveredBytecode: lock(coin.path).covered, signingSerializationType: Uint8Array.of(type) };
    const context = { inputIndex, sourceOutputs, transaction };
    return L.hash256(L.generateSigningSerializationBCH(context, covered));
  });
  const signed = inputs.map((input, n) => {
    const { key, revealed } = lock(coins[n].path);
    const signature = L.flattenBinArray([sign(key, hashes[n]), Uint8Array.of(type)]);
    const unlockingBytecode = L.flattenBinArray([signature, revealed].map((part) => L.encodeDataPush(part)));
    return { ...input, unlockingBytecode };
  });
  const whole = { ...transaction, inputs: signed };
  return { hashes, whole, sourceOutputs, keys: coins.map((coin) => lock(coin.path).key) };
}

const accepted = ({ whole: transaction, sourceOutputs }) => vm.verify({ sourceOutputs, transaction }) === true;
const must = (found, what) => { if (!found) throw new Error(what); };

const outside = L.lockingBytecodeToCashAddress({ bytecode: p2pkh(new Uint8Array(20).fill(9)), prefix: 'bchreg' }).address;
const coins = [coin(1, 100_000), coin(2, 50_000)];
const wanted = { to: outside, amount: 120_000, change: 29_000 };

const payments = Object.keys(locks).map((kind) => {
  const made = payment(kind, coins, wanted);
  must(accepted(made), `the virtual machine refuses a payment by ${kind}`);
  const raw = L.encodeTransactionBCH(made.whole);
  return {
    lock: kind,
    coins,
    ...wanted,
    fee: 1_000,
    hashes: made.hashes.map(text),
    signatures: made.hashes.map((hash, n) => text(L.secp256k1.signMessageHashCompact(made.keys[n], hash))),
    raw: text(raw),
    id: text(L.hashTransactionUiOrder(raw)),
  };
});

// Valid on the chain, but not as we sign.
const others = [
  ['signatures that don\'t cover the amounts of the other inputs', 0x41, L.secp256k1.signMessageHashDER],
  ['Schnorr signatures', 0x61, L.secp256k1.signMessageHashSchnorr],
].map(([what, type, sign]) => {
  const made = payment('key', coins, wanted, type, sign);
  must(accepted(made), `the virtual machine refuses ${what}`);
  return { what, raw: text(L.encodeTransactionBCH(made.whole)) };
});

// What makes a signature of ours worth nothing: the virtual machine must refuse each.
const lie = payment('key', coins, wanted);
const token = { category: new Uint8Array(32).fill(7), amount: 5n };
const hidden = lie.sourceOutputs.map((output, n) => (n === 0 ? { ...output, token } : output));
must(!accepted({ ...lie, sourceOutputs: hidden }), 'a signature spends CashTokens that it does not cover');
const more = lie.sourceOutputs.map((output, n) => (n === 0 ? { ...output, valueSatoshis: output.valueSatoshis + 1n } : output));
must(!accepted({ ...lie, sourceOutputs: more }), 'a signature does not cover the amounts');

// The sighash preimage of the second of five inputs, which spend both kinds of lock.
const five = [0, 1, 2, 3, 4];
const mixed = five.map((n) => locks[n % 2 ? 'script' : 'key'](`0/${n}`));
const outputs = (amount) => mixed.map(({ locking }, n) => ({ lockingBytecode: locking, valueSatoshis: BigInt(amount + n) }));
const inputs = five.map((n) => ({
  outpointTransactionHash: L.hexToBin(coin(n).txid),
  outpointIndex: n,
  sequenceNumber: n,
  unlockingBytecode: L.encodeDataPush(mixed[n].revealed),
}));
const transaction = { version: 2, locktime: 7, inputs, outputs: outputs(3_000) };
const sourceOutputs = outputs(4_000);
const signing = {
  transaction: text(L.encodeTransactionBCH(transaction)),
  spent: text(L.encodeTransactionOutputs(sourceOutputs)),
  script: text(mixed[1].covered),
  preimage: text(L.generateSigningSerializationBCH(
    { inputIndex: 1, sourceOutputs, transaction },
    { coveredBytecode: mixed[1].covered, signingSerializationType: Uint8Array.of(0x61) },
  )),
};

console.log(JSON.stringify({ payments, others, signing }, null, 1));
