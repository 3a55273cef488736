// A Bitcoin Cash simulator for tests. It implements the bitcoind JSON-RPC methods that the server
// calls, as Bitcoin Cash Node does, and checks each transaction against the consensus and relay
// rules with libauth's virtual machine. The rest is simulated: there is no proof of work, and there
// are no peers. The key to its own funds is public.
//
// Usage: node bitcoin-cash.mjs PORT JOURNAL LIBAUTH. JOURNAL persists the chain and the mempool
// across restarts. LIBAUTH is the library's index.js.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';

const [port, journal, library] = process.argv.slice(2);
const L = await import(library);

const GENESIS = '0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206';
const MATURITY = 100;
const SUBSIDY = 5_000_000_000n;
/// In satoshis per byte.
const MIN_FEE = 1n;

const vm = L.createVirtualMachineBCH(true); // true: also the rules of relay
const blocks = [];
/// The confirmed UTXO set, by txid and index.
const unspent = new Map();
/// The mempool, by txid.
const pool = new Map();

const fail = (code, message) => { throw { code, message }; };
const outpoint = (input) => `${L.binToHex(input.outpointTransactionHash)}:${input.outpointIndex}`;
const sum = (outputs) => outputs.reduce((total, output) => total + output.valueSatoshis, 0n);
const isSpentInPool = (place) =>
  [...pool.values()].some((one) => one.content.inputs.some((input) => outpoint(input) === place));

function read(raw) {
  const content = L.decodeTransactionBCH(raw);
  if (typeof content === 'string') fail(-22, `TX decode failed: ${content}`);
  return { id: L.binToHex(L.hashTransactionUiOrder(raw)), raw, content };
}

function output(place) {
  const [id, index] = place.split(':');
  return unspent.get(place) ?? pool.get(id)?.content.outputs[index];
}

/// Accepts a transaction into the mempool.
function accept({ id, raw, content }) {
  if (content.outputs.some((_, index) => unspent.has(`${id}:${index}`))) fail(-27, 'transaction already in block chain');
  if (pool.has(id)) return id;
  const places = content.inputs.map(outpoint);
  if (places.some(isSpentInPool)) fail(-26, 'txn-mempool-conflict (code 18)');
  const spent = places.map((place) => output(place) ?? fail(-25, 'Missing inputs'));
  if (spent.some((one) => one.isCoinbase && !isMature(one))) fail(-26, 'bad-txns-premature-spend-of-coinbase (code 16)');
  const verdict = vm.verify({ sourceOutputs: spent, transaction: content });
  if (verdict !== true) fail(-26, `mandatory-script-verify-flag-failed (${verdict}) (code 16)`);
  if (sum(spent) - sum(content.outputs) < MIN_FEE * BigInt(raw.length)) fail(-26, 'min relay fee not met (code 66)');
  pool.set(id, { id, raw, content });
  return id;
}

const isMature = ({ height }) => blocks.length - height >= MATURITY;

function connect(block) {
  const height = blocks.push(block) - 1;
  for (const [number, { id, content }] of block.transactions.entries()) {
    content.inputs.forEach((input) => unspent.delete(outpoint(input)));
    content.outputs.forEach((made, index) => unspent.set(`${id}:${index}`, { ...made, height, isCoinbase: number === 0 }));
    pool.delete(id);
  }
}

/// Makes these blocks the chain, and tries to return the waiting transactions to the mempool.
function begin(chain, waiting) {
  for (const known of [unspent, pool]) known.clear();
  blocks.length = 0;
  chain.forEach(connect);
  for (const transaction of waiting) {
    try {
      accept(transaction);
    } catch {
      // Another transaction has spent its inputs.
    }
  }
}

function save() {
  const raw = (transactions) => [...transactions].map((one) => L.binToHex(one.raw));
  const chain = blocks.map(({ hash, transactions }) => ({ hash, transactions: raw(transactions) }));
  writeFileSync(`${journal}.new`, JSON.stringify({ chain, waiting: raw(pool.values()) }));
  renameSync(`${journal}.new`, journal);
}

function load() {
  const transactions = (raw) => raw.map((one) => read(L.hexToBin(one)));
  const { chain, waiting } = JSON.parse(readFileSync(journal, 'utf8'));
  begin(chain.map((block) => ({ ...block, transactions: transactions(block.transactions) })), transactions(waiting));
}

const secret = L.sha256.hash(L.utf8ToBin('the coins of a test chain'));
const publicKey = L.secp256k1.derivePublicKeyCompressed(secret);
const own = L.flattenBinArray([L.hexToBin('76a914'), L.hash160(publicKey), L.hexToBin('88ac')]);

function mine() {
  const inputs = [{
    outpointTransactionHash: new Uint8Array(32),
    outpointIndex: 0xffffffff,
    sequenceNumber: 0,
    // So that a block differs from the one that it replaces.
    unlockingBytecode: crypto.getRandomValues(new Uint8Array(16)),
  }];
  const outputs = [{ lockingBytecode: own, valueSatoshis: SUBSIDY }];
  const coinbase = L.encodeTransactionBCH({ version: 2, locktime: 0, inputs, outputs });
  const transactions = [read(coinbase), ...pool.values()];
  const hash = L.binToHex(L.sha256.hash(L.utf8ToBin([blocks.at(-1).hash, ...transactions.map((one) => one.id)].join())));
  connect({ hash, transactions });
  return hash;
}

function script(address) {
  const found = L.cashAddressToLockingBytecode(address);
  return typeof found === 'string' ? fail(-5, `Invalid Bitcoin address: ${address}`) : found.bytecode;
}

/// Sends satoshis from a coinbase, with this many new CashTokens. Mines until a coinbase is mature.
function fund(address, satoshis, tokens = 0) {
  const free = () => [...unspent].find(([place, one]) => one.isCoinbase && isMature(one) && !isSpentInPool(place));
  while (!free()) mine();
  const [place, coin] = free();
  const category = L.hexToBin(place.split(':')[0]);
  const input = { outpointTransactionHash: category, outpointIndex: 0, sequenceNumber: 0xffffffff };
  const paid = { lockingBytecode: script(address), valueSatoshis: BigInt(satoshis) };
  if (tokens > 0) paid.token = { category, amount: BigInt(tokens) };
  const fee = 1_000n;
  const rest = { lockingBytecode: own, valueSatoshis: coin.valueSatoshis - paid.valueSatoshis - fee };
  const transaction = { version: 2, locktime: 0, inputs: [input], outputs: [paid, rest] };
  const type = Uint8Array.of(0x41); // SIGHASH_ALL | SIGHASH_FORKID
  const message = L.generateSigningSerializationBCH(
    { inputIndex: 0, sourceOutputs: [coin], transaction },
    { coveredBytecode: own, signingSerializationType: type },
  );
  const signature = L.flattenBinArray([L.secp256k1.signMessageHashDER(secret, L.hash256(message)), type]);
  input.unlockingBytecode = L.flattenBinArray([signature, publicKey].map((part) => L.encodeDataPush(part)));
  return accept(read(L.encodeTransactionBCH(transaction)));
}

const coins = (satoshis) => Number(satoshis) / 1e8;
const shownOutput = ({ lockingBytecode, valueSatoshis, token }) => ({
  value: coins(valueSatoshis),
  scriptPubKey: { hex: L.binToHex(lockingBytecode) },
  ...(token && { tokenData: { category: L.binToHex(token.category), amount: String(token.amount) } }),
});

function shown({ id, raw, content }, number) {
  const input = (one) => ({ txid: L.binToHex(one.outpointTransactionHash), vout: one.outpointIndex });
  return {
    txid: id,
    hex: L.binToHex(raw),
    vin: number === 0 ? [{ coinbase: '' }] : content.inputs.map(input),
    vout: content.outputs.map((one, n) => ({ ...shownOutput(one), n })),
  };
}

function block(hash) {
  const height = blocks.findIndex((one) => one.hash === hash);
  if (height < 0) fail(-5, 'Block not found');
  const header = { hash, height, confirmations: blocks.length - height, previousblockhash: blocks[height - 1]?.hash };
  return { header, transactions: blocks[height].transactions };
}

function scan(addresses) {
  const scripts = new Set(addresses.map((one) => L.binToHex(script(one.slice('addr('.length, -1)))));
  const found = [...unspent].filter(([, one]) => scripts.has(L.binToHex(one.lockingBytecode)));
  const unspents = found.map(([place, one]) => {
    const { value: amount, scriptPubKey, ...tokens } = shownOutput(one);
    const [txid, vout] = place.split(':');
    return { txid, vout: Number(vout), scriptPubKey: scriptPubKey.hex, amount, height: one.height, ...tokens };
  });
  return { success: true, unspents };
}

const questions = {
  getblockchaininfo: () => ({ chain: 'regtest', blocks: blocks.length - 1, bestblockhash: blocks.at(-1).hash }),
  getblockcount: () => blocks.length - 1,
  getblockhash: (height) => (blocks[height] ?? fail(-8, 'Block height out of range')).hash,
  getblockheader: (hash) => block(hash).header,
  getblock: (hash, verbosity = 1) => {
    const { header, transactions } = block(hash);
    return { ...header, tx: transactions.map(verbosity < 2 ? (one) => one.id : shown) };
  },
  getmempoolinfo: () => ({ size: pool.size, mempoolminfee: 0.00001, minrelaytxfee: 0.00001 }),
  // Behaves like a node without a transaction index.
  getrawtransaction: (id, verbosity = 0, blockhash = undefined) => {
    const all = blockhash ? block(blockhash).transactions : [...pool.values()];
    const found = all.find((one) => one.id === id) ?? fail(-5, 'No such mempool transaction');
    return verbosity ? { ...shown(found), blockhash } : L.binToHex(found.raw);
  },
  gettxout: (id, index, withPool = true) => {
    const place = `${id}:${index}`;
    const found = withPool ? !isSpentInPool(place) && output(place) : unspent.get(place);
    if (!found) return null;
    const confirmations = found.height === undefined ? 0 : blocks.length - found.height;
    return { bestblock: blocks.at(-1).hash, confirmations, ...shownOutput(found), coinbase: !!found.isCoinbase };
  },
  scantxoutset: (action, addresses) => (action === 'start' ? scan(addresses) : null),
};

const changes = {
  sendrawtransaction: (hex) => accept(read(L.hexToBin(hex))),
  generate: (count) => Array.from({ length: count }, mine),
  invalidateblock: (hash) => {
    const { header, transactions } = block(hash);
    const later = blocks.slice(header.height + 1).map((one) => one.transactions);
    const returning = [transactions, ...later].flatMap(([, ...payments]) => payments);
    begin(blocks.slice(0, header.height), [...returning, ...pool.values()]);
    return null;
  },
  fund, // No call of bitcoind.
};

function respond(method, params) {
  if (questions[method]) return questions[method](...params);
  const change = changes[method] ?? fail(-32601, 'Method not found');
  const result = change(...params);
  save();
  return result;
}

if (existsSync(journal)) load();
else begin([{ hash: GENESIS, transactions: [] }], []);

createServer(async (request, response) => {
  const { id, method, params = [] } = JSON.parse(Buffer.concat(await request.toArray()).toString());
  let [result, error] = [null, null];
  try {
    result = respond(method, params);
  } catch (thrown) {
    error = thrown.code ? thrown : { code: -1, message: String(thrown) };
  }
  response.writeHead(error ? 500 : 200, { 'content-type': 'application/json' });
  response.end(JSON.stringify({ result, error, id }));
}).listen(Number(port), '127.0.0.1');
