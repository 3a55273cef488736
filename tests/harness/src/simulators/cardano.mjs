// A Cardano emulator for tests: the ledger rules (scalus) behind Blockfrost's API. scalus validates
// every transaction, while blocks and reorgs are simulated here. It mines only on request.
//
// Usage: node cardano.mjs PORT MODULES, where MODULES is the directory node_modules with scalus and cardano-serialization-lib.
import http from 'node:http';
import { randomBytes } from 'node:crypto';
import { createRequire } from 'node:module';

const [port, modules] = process.argv.slice(2);
const load = createRequire(`${modules}/cardano.js`);
const { Emulator, SlotConfig } = load('scalus');
const C = load('@emurgo/cardano-serialization-lib-nodejs');

// Preprod's parameters, because the emulator poses as that network.
const [MAGIC, SLOTS] = [1, SlotConfig.preprod];
// A block comes every 20 seconds on average.
const BETWEEN_BLOCKS = 20;
const FEE_PER_BYTE = 44;
const FEE_PER_TRANSACTION = 155_381;

const fresh = () => randomBytes(32).toString('hex');
const hex = (bytes) => Buffer.from(bytes).toString('hex');
const number = (value) => C.BigNum.from_str(String(value));

const empty = new Emulator(Buffer.from([0xa0]), SLOTS);
const blocks = [{ height: 0, hash: fresh(), slot: Math.floor(SLOTS.timeToSlot(Date.now())), transactions: [], ledger: empty }];
const known = new Map(); // id -> transaction
let waiting = []; // transactions that no block has
let pool = empty; // the ledger after these
let feePerByte = FEE_PER_BYTE;
let isHeld = false; // blocks contain no transactions of ours

const last = () => blocks.at(-1);

// The names that real nodes give to validation errors.
function named(error) {
  const text = String(error);
  const found = [[/^Missing inputs/, 'BadInputsUTxO'], [/validity interval/, 'OutsideValidityIntervalUTxO'], [/is less than minimum/, 'FeeTooSmallUTxO']]
    .find(([pattern]) => pattern.test(text));
  return `ApplyTxError (${found?.[1] ?? 'Other'} ${text})`;
}

const refuse = (status_code, message) => { throw { status_code, error: 'Refused', message }; };

function sums(value) {
  const all = [{ unit: 'lovelace', quantity: value.coin().to_str() }];
  const tokens = value.multiasset();
  const each = (list) => [...Array(list?.len() ?? 0).keys()].map((at) => list.get(at));
  for (const policy of each(tokens?.keys())) {
    for (const name of each(tokens.get(policy).keys())) {
      const quantity = tokens.get_asset(policy, name).to_str();
      all.push({ unit: policy.to_hex() + hex(name.name()), quantity });
    }
  }
  return all;
}

const spelled = (address) => C.ByronAddress.from_address(address)?.to_base58() ?? address.to_bech32();

const shown = (output, output_index) => ({
  address: spelled(output.address()), amount: sums(output.amount()), output_index, collateral: false,
  data_hash: null, inline_datum: null, reference_script_hash: null, consumed_by_tx: null,
});

function read(bytes) {
  const transaction = C.FixedTransaction.from_bytes(bytes);
  const body = transaction.body();
  const list = (of) => [...Array(of.len()).keys()].map((at) => of.get(at));
  return {
    id: transaction.transaction_hash().to_hex(), bytes, fee: Number(body.fee().to_str()),
    inputs: list(body.inputs()).map((input) => [input.transaction_id().to_hex(), input.index()]),
    outputs: list(body.outputs()).map(shown),
    apply: (ledger) => ledger.submitTx(bytes),
  };
}

// The ledger with another output, which a third party created.
function adding(ledger, input, output) {
  const all = ledger.getAllUtxos().map((entry) => Buffer.from(entry).subarray(1));
  all.push(Buffer.concat([input.to_bytes(), output.to_bytes()]));
  const size = Buffer.from([0xb9, all.length >> 8, all.length & 0xff]);
  return new Emulator(Buffer.concat([size, ...all]), SLOTS);
}

function refreshPool() {
  pool = last().ledger.snapshot();
  pool.setSlot(last().slot);
  waiting = waiting.filter((one) => one.add || one.apply(pool).isSuccess);
}

function submit(bytes) {
  const one = read(bytes);
  if (one.fee < feePerByte * bytes.length + FEE_PER_TRANSACTION) refuse(400, named('the fee is less than minimum'));
  const result = one.apply(pool);
  if (!result.isSuccess) refuse(400, named(result.error));
  waiting.push(one);
  return one.id;
}

function make(slots, transactions) {
  const before = last();
  const slot = before.slot + slots;
  let ledger = before.ledger.snapshot();
  const block = { height: before.height + 1, hash: fresh(), slot, previous: before.hash, transactions: [] };
  for (const one of transactions) {
    if (one.add) ledger = one.add(ledger);
    ledger.setSlot(slot);
    if (!one.add && !one.apply(ledger).isSuccess) continue;
    block.transactions.push(one);
    known.set(one.id, { ...one, block });
    for (const [id, index] of one.inputs) {
      const spent = known.get(id)?.outputs[index];
      if (spent) spent.consumed_by_tx = one.id;
    }
  }
  blocks.push({ ...block, ledger });
}

const methods = {
  mine(count, slots = BETWEEN_BLOCKS) {
    for (let made = 0; made < count; made += 1) {
      const taken = waiting.filter((one) => one.add || !isHeld);
      waiting = waiting.filter((one) => !taken.includes(one));
      make(slots, taken);
      refreshPool();
    }
    return last().height;
  },
  // A third party sends ADA, and tokens keyed by unit, in the next block.
  fund(address, lovelace, tokens = {}) {
    const [id, assets] = [fresh(), C.MultiAsset.new()];
    for (const [unit, amount] of Object.entries(tokens)) {
      assets.set_asset(C.ScriptHash.from_hex(unit.slice(0, 56)), C.AssetName.new(Buffer.from(unit.slice(56), 'hex')), number(amount));
    }
    const coins = number(lovelace);
    const value = assets.len() ? C.Value.new_with_assets(coins, assets) : C.Value.new(coins);
    const output = C.TransactionOutput.new(C.Address.from_bech32(address), value);
    const input = C.TransactionInput.new(C.TransactionHash.from_hex(id), 0);
    waiting.push({ id, inputs: [], outputs: [shown(output, 0)], add: (ledger) => adding(ledger, input, output) });
    return id;
  },
  // Reorgs the last blocks, dropping the third-party payments in them.
  replace(depth) {
    const gone = blocks.splice(-depth).flatMap((block) => block.transactions);
    gone.forEach((one) => known.delete(one.id));
    waiting = [...gone.filter((one) => !one.add), ...waiting];
    for (let made = 0; made <= depth; made += 1) make(BETWEEN_BLOCKS, []);
    refreshPool();
    return last().height;
  },
  submit: (raw) => submit(Buffer.from(raw, 'hex')),
  evict() { waiting = waiting.filter((one) => one.add); refreshPool(); return null; },
  hold(held) { isHeld = held; return null; },
  setFee(perByte) { feePerByte = perByte; return null; },
  // An address's balance of a token, or of ADA if the unit is `lovelace`.
  balance: (address, unit) => String(utxos(address).flatMap(({ amount }) => amount)
    .filter((one) => one.unit === unit).reduce((sum, one) => sum + BigInt(one.quantity), 0n)),
};

function utxos(address) {
  const all = blocks.flatMap((block) => block.transactions.flatMap((one) => one.outputs.map((output) => ({
    ...output, tx_hash: one.id, tx_index: output.output_index, block: block.hash,
  }))));
  const { ledger } = last();
  const there = new Set(ledger.getUtxosForAddress(address).map((entry) => {
    // The entry is a map with one input: 82 5820 ID INDEX.
    const bytes = Buffer.from(entry);
    const index = bytes[36] < 0x18 ? bytes[36] : bytes[37];
    return `${hex(bytes.subarray(4, 36))}:${index}`;
  }));
  return all.filter((one) => one.address === address && there.has(`${one.tx_hash}:${one.output_index}`));
}

const told = ({ height, hash, slot, previous }) => ({ height, hash, slot, previous_block: previous ?? null, time: Math.floor(SLOTS.slotToTime(slot) / 1000) });
const block = (name) => blocks.find(({ height, hash }) => String(height) === name || hash === name);

const paths = [
  [/^\/genesis$/, () => ({ network_magic: MAGIC })],
  // `fund` creates tokens without minting them, so every token exists.
  [/^\/assets\/(\w+)$/, (asset) => ({ asset, onchain_metadata: null, metadata: { decimals: 6 } })],
  [/^\/blocks\/latest$/, () => told(last())],
  [/^\/blocks\/(\w+)$/, (name) => block(name) && told(block(name))],
  [/^\/blocks\/(\w+)\/addresses$/, (name) => {
    const touched = new Map();
    for (const one of block(name).transactions) {
      for (const { address } of one.outputs) touched.set(address, (touched.get(address) ?? new Set()).add(one.id));
    }
    return [...touched].sort().map(([address, ids]) => ({ address, transactions: [...ids].map((tx_hash) => ({ tx_hash })) }));
  }],
  [/^\/txs\/(\w+)$/, (id) => {
    const found = known.get(id);
    return found && { hash: id, block: found.block.hash, block_height: found.block.height, slot: found.block.slot, valid_contract: true };
  }],
  [/^\/txs\/(\w+)\/cbor$/, (id) => known.get(id)?.bytes && { cbor: Buffer.from(known.get(id).bytes).toString('hex') }],
  [/^\/txs\/(\w+)\/utxos$/, (id) => known.has(id) && { hash: id, inputs: [], outputs: known.get(id).outputs }],
  [/^\/mempool\/(\w+)$/, (id) => waiting.some((one) => one.id === id) && { tx: { hash: id } }],
  [/^\/addresses\/(\w+)\/utxos$/, (address) => utxos(address)],
  [/^\/epochs\/latest\/parameters$/, () => ({ min_fee_a: feePerByte, min_fee_b: FEE_PER_TRANSACTION, coins_per_utxo_size: '4310' })],
];

function get(url) {
  const { pathname, searchParams } = new URL(url, 'http://localhost');
  for (const [pattern, respond] of paths) {
    const found = pattern.exec(pathname);
    if (!found) continue;
    const result = respond(found[1]);
    if (!result) break;
    if (!Array.isArray(result)) return result;
    const [count, page] = [Number(searchParams.get('count') ?? 100), Number(searchParams.get('page') ?? 1)];
    return result.slice((page - 1) * count, page * count);
  }
  return refuse(404, 'The requested component has not been found.');
}

// The test-only methods use JSON-RPC.
function call({ id, method, params }) {
  try {
    return { jsonrpc: '2.0', id, result: methods[method](...(params ?? [])) };
  } catch (error) {
    return { jsonrpc: '2.0', id, error: { code: -32603, message: String(error.message ?? error) } };
  }
}

http.createServer((request, response) => {
  const parts = [];
  request.on('data', (part) => parts.push(part));
  request.on('end', () => {
    const body = Buffer.concat(parts);
    let [status, payload] = [200, null];
    try {
      if (request.method === 'GET') payload = get(request.url);
      else if (request.url === '/tx/submit') payload = submit(body);
      else payload = call(JSON.parse(body));
    } catch (error) {
      status = error.status_code ?? 500;
      payload = error.status_code ? error : { status_code: 500, error: 'Internal', message: String(error) };
    }
    response.writeHead(status, { 'content-type': 'application/json' });
    response.end(JSON.stringify(payload));
  });
}).listen(Number(port), '127.0.0.1');
process.on('SIGTERM', () => process.exit(0));
