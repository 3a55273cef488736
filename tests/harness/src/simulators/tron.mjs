// A Tron simulator for tests, with java-tron's HTTP API. TronWeb parses transactions, and an EVM
// runs token contracts. All other rules are reimplemented here, following java-tron. It mines only
// on request. Its clock is three hours behind, so that transactions that have expired in real time
// can still wait for a block here.
//
// Usage: node tron.mjs PORT MODULES, where MODULES is a directory with the packages tronweb and @ethereumjs/evm.
import http from 'node:http';
import { createHash, randomBytes } from 'node:crypto';
import { createRequire } from 'node:module';

const [port, modules] = process.argv.slice(2);
const load = createRequire(`${modules}/`);
const { TronWeb, utils } = load('tronweb');
const { createEVM } = load('@ethereumjs/evm');
const { createAddressFromString, hexToBytes } = load('@ethereumjs/util');
const proto = globalThis.TronWebProto;

// Nile's genesis hash, because the simulator poses as that network.
const GENESIS = '0000000000000000d698d4192c56cb6be724a558448e2684802de4d6cd8690dc';
// A block is finalized once this many blocks follow it.
const FINAL = 2;
const BLOCK_MS = 3000;
const BEHIND_MS = 3 * 3600e3;
const DAY_MS = 864e5;
const ENERGY_PRICE = 100n;
const BYTE_PRICE = 1000n;
const FREE_BYTES = 600n;
const MEMO_FEE = 1_000_000n;
// The network's energy per day, and the TRX that is staked for it.
const TOTAL_ENERGY = 180_000_000_000n;
const TOTAL_WEIGHT = 19_000_000_000n;
const FAUCET = `41${'11'.repeat(20)}`;

const evm = await createEVM();
const state = evm.stateManager;
const sha = (bytes) => createHash('sha256').update(bytes).digest();
const hex = (bytes) => Buffer.from(bytes).toString('hex');
const lower = (address) => TronWeb.address.toHex(address).toLowerCase();
const encode = (address) => TronWeb.address.fromHex(address);
const inEvm = (address) => createAddressFromString(`0x${address.slice(2)}`);

let balances = new Map([[FAUCET, 10n ** 15n]]);
let contracts = new Set();
const bandwidth = new Map(); // what an address has used of its free bytes, and when
// The sun that each address can still delegate, the sun delegated under `${from} ${to}`, and the
// energy that each address has used. Unlike on java-tron, used energy never recovers.
let energy = { staked: new Map(), delegated: new Map(), used: new Map() };
let clock = Date.now() - BEHIND_MS;
let waiting = [];
let isHeld = false; // transactions wait, as if the network were busy
const blocks = [{ id: GENESIS, time: 0, transactions: [], before: null }];

const last = () => blocks.at(-1);
const final = () => blocks[Math.max(0, blocks.length - 1 - FINAL)];
const balance = (address) => balances.get(address) ?? 0n;
const refuse = (code, message) => { throw { result: false, code, message }; };
const add = (map, key, amount) => map.set(key, (map.get(key) ?? 0n) + amount);
const min = (one, other) => (one < other ? one : other);
// java-tron omits fields whose value is 0.
const numbers = (fields) => Object.fromEntries(Object.entries(fields).filter(([, value]) => value).map(([name, value]) => [name, Number(value)]));
const idOf = (height) => height.toString(16).padStart(16, '0') + hex(randomBytes(24));

async function run(from, to, data, gasLimit = 3_000_000n) {
  // Otherwise, storage that an earlier call has read would be warm, and cost less.
  evm.journal.cleanJournal();
  return evm.runCall({ caller: inEvm(from), ...(to && { to: inEvm(to) }), data: hexToBytes(`0x${data}`), gasLimit });
}

// Runs a call without keeping its effects.
async function attempt(call) {
  await state.checkpoint();
  try { return await call(); } finally { await state.revert(); }
}

const delegatedTo = (address, { delegated }) => [...delegated].reduce((sum, [pair, sun]) => sum + (pair.endsWith(address) ? sun : 0n), 0n);
const energyLimit = (address, of) => (delegatedTo(address, of) * TOTAL_ENERGY) / (TOTAL_WEIGHT * 1_000_000n);
const energyLeft = (address, of) => energyLimit(address, of) - min(energyLimit(address, of), of.used.get(address) ?? 0n);
const isDelegation = ({ kind }) => kind.endsWith('elegateResourceContract');

// DelegateResourceActuator and UnDelegateResourceActuator, for energy.
function delegate({ kind, from, asked }, of) {
  const [to, sun] = [hex(asked.getReceiverAddress_asU8()), BigInt(asked.getBalance())];
  const invalid = (why) => refuse('CONTRACT_VALIDATE_ERROR', `Contract validate error : ${why}`);
  if (asked.getResource() !== 1) invalid('this node delegates only energy');
  if (kind === 'DelegateResourceContract') {
    if (sun < 1_000_000n) invalid('delegateBalance must be greater than or equal to 1 TRX');
    if (sun > (of.staked.get(from) ?? 0n)) invalid('delegateBalance must be less than or equal to available FreezeEnergyV2 balance');
    if (!balances.has(to)) invalid(`Account[${to}] not exists`);
  } else {
    if (sun <= 0n || sun > (of.delegated.get(`${from} ${to}`) ?? 0n)) invalid('insufficient delegateFrozenBalance(Energy)');
    // The stake takes its share of the usage with it.
    add(of.used, to, -((of.used.get(to) ?? 0n) * sun) / delegatedTo(to, of));
  }
  const change = kind === 'DelegateResourceContract' ? sun : -sun;
  add(of.staked, from, -change);
  add(of.delegated, `${from} ${to}`, change);
  return { owner_address: from, receiver_address: to, balance: Number(sun), resource: 'ENERGY' };
}

// java-tron executes a transaction when it accepts it, so `/wallet/` shows its effect before a block does.
function pendingEnergy() {
  const of = structuredClone(energy);
  for (const one of waiting.filter(({ kind }) => kind)) {
    if (isDelegation(one)) delegate(one, of);
    else add(of.used, one.from, min(one.energy ?? 0n, energyLeft(one.from, of)));
  }
  return of;
}

function read(bytes) {
  const whole = proto.Transaction.deserializeBinary(bytes);
  const raw = whole.getRawData().serializeBinary();
  const contract = whole.getRawData().getContractList()[0];
  const [type, value] = [contract.getType(), contract.getParameter().getValue_asU8()];
  const kinds = { 1: 'TransferContract', 31: 'TriggerSmartContract', 57: 'DelegateResourceContract', 58: 'UnDelegateResourceContract' };
  if (!kinds[type]) refuse('CONTRACT_VALIDATE_ERROR', `this node doesn't know contracts of type ${type}`);
  const kind = kinds[type];
  const asked = proto[kind].deserializeBinary(value);
  return {
    id: hex(sha(raw)), raw: hex(raw), size: BigInt(bytes.length) + 64n, hasMemo: whole.getRawData().getData_asU8().length > 0, kind, asked, from: hex(asked.getOwnerAddress_asU8()),
    signatures: whole.getSignatureList_asU8().map(hex), limit: BigInt(whole.getRawData().getFeeLimit()),
    expires: whole.getRawData().getExpiration(), block: [whole.getRawData().getRefBlockBytes_asU8(), whole.getRawData().getRefBlockHash_asU8()].map(hex),
  };
}

// In java-tron's order: Manager.pushTransaction.
function check(one, now) {
  const named = blocks.findLast(({ id }) => id.slice(12, 16) === one.block[0]);
  if (named?.id.slice(16, 32) !== one.block[1]) refuse('TAPOS_ERROR', 'Tapos check error.');
  if (one.expires <= now || one.expires > now + DAY_MS) refuse('TRANSACTION_EXPIRATION_ERROR', 'Transaction expired');
  if (blocks.some(({ transactions }) => transactions.some(({ id }) => id === one.id))) refuse('DUP_TRANSACTION_ERROR', 'Dup transaction.');
  const signers = one.signatures.map((signature) => utils.crypto.ecRecover(one.id, signature).toLowerCase());
  if (signers.length !== 1 || signers[0] !== one.from) refuse('SIGERROR', 'Validate signature error');
  if (!balances.has(one.from)) refuse('CONTRACT_VALIDATE_ERROR', 'Contract validate error : Validate TransferContract error, no OwnerAccount.');
  if (one.kind !== 'TransferContract') return;
  const [to, amount] = [hex(one.asked.getToAddress_asU8()), BigInt(one.asked.getAmount())];
  const invalid = (why) => refuse('CONTRACT_VALIDATE_ERROR', `Contract validate error : ${why}`);
  if (to === one.from) invalid('Cannot transfer TRX to yourself.');
  if (amount <= 0n) invalid('Amount must be greater than 0.');
  if (contracts.has(to)) invalid('Cannot transfer TRX to a smartContract.');
  const fee = balances.has(to) ? 0n : 1_000_000n;
  if (balance(one.from) < amount + fee) invalid('Validate TransferContract error, balance is not sufficient.');
}

// BandwidthProcessor.consume: free bytes recover evenly over a day. Returns the receipt's fields.
function payBandwidth({ from, size }, isNew) {
  if (isNew) return { net_fee: 100_000n };
  const { bytes, at } = bandwidth.get(from) ?? { bytes: 0n, at: 0 };
  const used = (bytes * BigInt(Math.max(0, DAY_MS - (clock - at)))) / BigInt(DAY_MS) + size;
  if (used > FREE_BYTES) return { net_fee: size * BYTE_PRICE };
  bandwidth.set(from, { bytes: used, at: clock });
  return { net_fee: 0n, net_usage: size };
}

// VMActuator.getAccountEnergyLimitWithFixRatio: the fee limit also caps delegated energy.
function trigger(one) {
  const limit = min(energyLeft(one.from, energy) + balance(one.from) / ENERGY_PRICE, one.limit / ENERGY_PRICE);
  return run(one.from, hex(one.asked.getContractAddress_asU8()), hex(one.asked.getData_asU8()), limit);
}

async function execute(one) {
  if (isDelegation(one)) {
    const [value, net] = [delegate(one, energy), payBandwidth(one, false)];
    add(balances, one.from, -net.net_fee);
    return { ...one, fee: net.net_fee, receipt: numbers(net), value };
  }
  if (one.kind === 'TransferContract') {
    const [to, amount] = [hex(one.asked.getToAddress_asU8()), BigInt(one.asked.getAmount())];
    const isNew = !balances.has(to);
    const net = payBandwidth(one, isNew);
    const fee = net.net_fee + (isNew ? 1_000_000n : 0n) + (one.hasMemo ? MEMO_FEE : 0n);
    balances.set(one.from, balance(one.from) - amount - fee);
    balances.set(to, balance(to) + amount);
    return { ...one, fee, receipt: numbers(net), value: { owner_address: one.from, to_address: to, amount: Number(amount) } };
  }
  const to = hex(one.asked.getContractAddress_asU8());
  const net = payBandwidth(one, false);
  add(balances, one.from, -net.net_fee);
  const { execResult: done } = await trigger(one);
  // ReceiptCapsule.payEnergyBill: TRX is burned only for what delegated energy doesn't cover.
  const covered = min(done.executionGasUsed, energyLeft(one.from, energy));
  const energyFee = (done.executionGasUsed - covered) * ENERGY_PRICE;
  add(energy.used, one.from, covered);
  add(balances, one.from, -energyFee);
  const fee = net.net_fee + energyFee;
  const costs = numbers({ ...net, energy_fee: energyFee, energy_usage: covered, energy_usage_total: done.executionGasUsed });
  const log = (done.logs ?? []).map(([address, topics, data]) => ({ address: hex(address), topics: topics.map(hex), data: hex(data) }));
  const result = !done.exceptionError ? 'SUCCESS' : done.exceptionError.error === 'out of gas' ? 'OUT_OF_ENERGY' : 'REVERT';
  const call = { contract_address: to, contractResult: [hex(done.returnValue)], receipt: { result, ...costs } };
  const value = { data: hex(one.asked.getData_asU8()), owner_address: one.from, contract_address: to };
  return { ...one, fee, call, failed: Boolean(done.exceptionError), log, value };
}

async function mine(count) {
  for (let made = 0; made < count; made += 1) {
    clock += BLOCK_MS;
    const before = { balances: new Map(balances), contracts: new Set(contracts), energy: structuredClone(energy) };
    await state.checkpoint();
    const [now, transactions] = [waiting, []];
    waiting = [];
    for (const one of now) {
      if (one.run) transactions.push(await one.run());
      else if (isHeld) waiting.push(...(one.expires > clock ? [one] : []));
      else {
        try { check(one, clock); transactions.push(await execute(one)); } catch (error) { if (!error.code) throw error; }
      }
    }
    blocks.push({ id: idOf(blocks.length), time: clock, transactions, before });
  }
  return blocks.length - 1;
}

// Reorgs the last blocks and drops their transactions, as if another node were responding.
async function replace(count) {
  for (const { before } of blocks.splice(blocks.length - count).reverse()) {
    await state.revert();
    ({ balances, contracts, energy } = before);
  }
  return mine(count + 1);
}

async function broadcast(bytes) {
  const one = read(bytes);
  check(one, last().time);
  if (!waiting.some(({ id }) => id === one.id)) {
    if (isDelegation(one)) delegate(one, pendingEnergy());
    if (one.kind === 'TriggerSmartContract') one.energy = (await attempt(() => trigger(one))).execResult.executionGasUsed;
    waiting.push(one);
  }
  return { result: true, code: 'SUCCESS', message: '', txid: one.id };
}

// Queues a third party's action for the next block.
function others(execute) {
  const id = hex(randomBytes(32));
  waiting.push({ id, run: async () => ({ id, raw: '', fee: 0n, kind: 'TransferContract', value: {}, ...(await execute()) }) });
  return id;
}

const word = (address) => lower(address).slice(2).padStart(64, '0');
const find = (id, chain) => {
  for (const [height, block] of chain.entries()) {
    const found = block.transactions.find((one) => one.id === id);
    if (found) return { ...found, height, time: block.time };
  }
  return null;
};
const solid = () => blocks.slice(0, blocks.indexOf(final()) + 1);
const recent = () => blocks.slice(solid().length);

function shown({ id, raw, kind, value, call, signatures }, visible) {
  const spelt = Object.fromEntries(Object.entries(value).map(([name, of]) => [name, visible && name.endsWith('address') ? encode(of) : of]));
  const contract = [{ parameter: { value: spelt, type_url: `type.googleapis.com/protocol.${kind}` }, type: kind }];
  return { ret: [{ contractRet: call?.receipt.result ?? 'SUCCESS' }], txID: id, raw_data: { contract }, raw_data_hex: raw, signature: signatures };
}

function block(height, { detail, visible }) {
  const found = blocks[height];
  if (!found || height >= solid().length) return {};
  const { id, time, transactions } = found;
  const txTrieRoot = transactions.length ? hex(sha(transactions.map((one) => one.id).join())) : '0'.repeat(64);
  const raw_data = { txTrieRoot, ...(height && { number: height, timestamp: time, parentHash: blocks[height - 1].id }) };
  return { blockID: id, block_header: { raw_data }, ...(detail && transactions.length && { transactions: transactions.map((one) => shown(one, visible)) }) };
}

const outcome = ({ id, fee, receipt, call, failed, log }, height) => ({
  id, blockNumber: height, blockTimeStamp: blocks[height].time, contractResult: [''], receipt, ...call, ...(fee && { fee: Number(fee) }), ...(failed && { result: 'FAILED' }), ...(log?.length && { log }),
});

// java-tron's methods.
const api = {
  'walletsolidity/getblock': ({ id_or_num, ...options }) => block(Number(id_or_num ?? solid().length - 1), options),
  'walletsolidity/getblockbynum': ({ num, visible }) => block(num, { detail: true, visible }),
  'walletsolidity/gettransactioninfobyblocknum': ({ num }) => solid()[num].transactions.map((one) => outcome(one, num)),
  'walletsolidity/gettransactioninfobyid': ({ value }) => { const found = find(value, solid()); return found ? outcome(found, found.height) : {}; },
  'walletsolidity/gettransactionbyid': ({ value }) => { const found = find(value, solid()); return found ? shown(found) : {}; },
  'walletsolidity/getaccount': ({ address }) => {
    const sun = (recent()[0]?.before.balances ?? balances).get(lower(address));
    return sun === undefined ? {} : { address, balance: Number(sun) };
  },
  'wallet/gettransactionbyid': ({ value }) => { const found = find(value, blocks); return found ? shown(found) : {}; },
  'wallet/gettransactioninfobyid': ({ value }) => { const found = find(value, blocks); return found ? outcome(found, found.height) : {}; },
  'wallet/gettransactionfrompending': ({ value }) => (waiting.some(({ id }) => id === value) ? { txID: value } : {}),
  'wallet/getchainparameters': () => ({ chainParameter: [{ key: 'getAllowMultiSign' }, { key: 'getEnergyFee', value: Number(ENERGY_PRICE) }] }),
  'wallet/getblock': () => ({ blockID: last().id, block_header: { raw_data: { number: blocks.length - 1, timestamp: last().time } } }),
  'wallet/getaccountresource': ({ address }) => {
    const [account, of] = [lower(address), pendingEnergy()];
    const totals = { freeNetLimit: FREE_BYTES, TotalEnergyLimit: TOTAL_ENERGY, TotalEnergyWeight: TOTAL_WEIGHT };
    return balances.has(account) ? numbers({ EnergyUsed: of.used.get(account), EnergyLimit: energyLimit(account, of), ...totals }) : {};
  },
  'wallet/getdelegatedresourcev2': ({ fromAddress: from, toAddress: to }) => {
    const sun = pendingEnergy().delegated.get(`${lower(from)} ${lower(to)}`);
    return sun ? { delegatedResource: [{ from, to, frozen_balance_for_energy: Number(sun) }] } : {};
  },
  'wallet/broadcasttransaction': async (json) => {
    const whole = utils.transaction.txJsonToPb(json);
    for (const signature of json.signature) whole.addSignature(Buffer.from(signature, 'hex'));
    // Unlike `broadcasthex`, this method returns its message in hex.
    return broadcast(whole.serializeBinary()).catch((error) => { throw error.code ? { ...error, message: hex(error.message) } : error; });
  },
  'wallet/getcontract': ({ value }) => (contracts.has(lower(value)) ? { contract_address: value } : {}),
  'wallet/broadcasthex': ({ transaction }) => broadcast(Buffer.from(transaction, 'hex')),
  // Contracts have only their newest state, so a finalized balance is derived from the transfers since.
  'walletsolidity/triggerconstantcontract': async (call) => {
    const response = await api['wallet/triggerconstantcontract'](call);
    if (call.function_selector !== 'balanceOf(address)' || response.constant_result[0].length !== 64) return response;
    const logs = recent().flatMap(({ transactions }) => transactions).flatMap(({ log }) => log ?? []);
    const moved = (topic) => logs.filter(({ address, topics }) => `41${address}` === lower(call.contract_address) && topics[topic] === call.parameter)
      .reduce((sum, { data }) => sum + BigInt(`0x${data}`), 0n);
    const units = BigInt(`0x${response.constant_result[0]}`) + moved(1) - moved(2);
    return { ...response, constant_result: [units.toString(16).padStart(64, '0')] };
  },
  'wallet/triggerconstantcontract': ({ owner_address, contract_address, function_selector, parameter }) => attempt(async () => {
    const selector = TronWeb.sha3(function_selector, false).slice(0, 8);
    const { execResult: done } = await run(lower(owner_address), lower(contract_address), selector + parameter);
    const message = done.exceptionError && { message: Buffer.from('REVERT opcode executed').toString('hex') };
    return { result: { result: true, ...message }, energy_used: Number(done.executionGasUsed), constant_result: [hex(done.returnValue)] };
  }),
};

async function transferToken(token, from, to, units) {
  const data = `a9059cbb${word(to)}${BigInt(units).toString(16).padStart(64, '0')}`;
  const { execResult: done } = await run(from, lower(token), data);
  const log = done.logs.map(([address, topics, bytes]) => ({ address: hex(address), topics: topics.map(hex), data: hex(bytes) }));
  return { kind: 'TriggerSmartContract', log, value: { owner_address: from, contract_address: lower(token) } };
}

// Test-only methods, over JSON-RPC.
const methods = {
  mine,
  replace,
  hold: (held) => { isHeld = held; return null; },
  evict: () => { waiting = waiting.filter((one) => one.run); return null; },
  submit: (raw) => broadcast(Buffer.from(raw, 'hex')),
  // Executes a transaction that java-tron has recorded, without its checks, and returns the receipt.
  replay: async ({ raw_data_hex, signature }, time) => {
    const whole = new proto.Transaction();
    whole.setRawData(proto.Transaction.raw.deserializeBinary(Buffer.from(raw_data_hex, 'hex')));
    whole.addSignature(Buffer.from(signature[0], 'hex'));
    clock = time;
    return outcome(await execute(read(whole.serializeBinary())), 0);
  },
  // Halts the chain for this many seconds.
  halt: (seconds) => { clock += seconds * 1000; return null; },
  fund: (address, sun) => others(() => {
    const to = lower(address);
    balances.set(to, balance(to) + BigInt(sun));
    return { value: { owner_address: FAUCET, to_address: to, amount: sun } };
  }),
  balance: (address) => String(balance(lower(address))),
  // Creates the account of a private key, with this stake for energy and as much again in its balance.
  stake: (key, sun) => {
    const address = lower(TronWeb.address.fromPrivateKey(key));
    for (const map of [balances, energy.staked]) add(map, address, BigInt(sun));
  },
  delegatedEnergy: (address) => Number(energyLimit(lower(address), pendingEnergy())),
  revokeEnergy: () => {
    waiting = waiting.filter((one) => one.run || !isDelegation(one));
    energy.delegated.clear();
    energy.used.clear();
  },
  burnedForEnergy: (address) => blocks.flatMap(({ transactions }) => transactions)
    .reduce((sum, { from, call }) => sum + ((from === lower(address) && call?.receipt.energy_fee) || 0), 0),
  createToken: async (code) => {
    const { createdAddress } = await run(FAUCET, null, code, 30_000_000n);
    const address = `41${createdAddress.toString().slice(2)}`;
    contracts.add(address);
    return encode(address);
  },
  payToken: (token, owner, units) => others(() => transferToken(token, FAUCET, owner, units)),
  // Moves all of an owner's tokens, ahead of the pending transactions.
  sweepToken: (token, owner, to) => {
    others(async () => transferToken(token, lower(owner), to, await methods.tokenBalance(token, owner)));
    waiting.unshift(waiting.pop());
    return null;
  },
  tokenBalance: (token, owner) => attempt(async () => {
    const { execResult: done } = await run(FAUCET, lower(token), `70a08231${word(owner)}`);
    return String(BigInt(`0x${hex(done.returnValue)}`));
  }),
};

async function respond(path, asked) {
  if (path === '/') {
    const { id, method, params } = JSON.parse(asked);
    try { return { jsonrpc: '2.0', id, result: (await methods[method](...(params ?? []))) ?? null }; } catch (error) {
      return { jsonrpc: '2.0', id, error: { code: -32603, message: String(error.message ?? error) } };
    }
  }
  try { return await api[path.slice(1)](JSON.parse(asked)); } catch (error) { return error.code ? error : { Error: String(error) }; }
}

// Requests run sequentially, because contracts share their state.
let turn = Promise.resolve();
http.createServer((request, response) => {
  const parts = [];
  request.on('data', (part) => parts.push(part));
  request.on('end', () => {
    turn = turn.then(async () => {
      const told = JSON.stringify(await respond(request.url, Buffer.concat(parts).toString()));
      response.setHeader('content-type', 'application/json');
      response.end(told);
    });
  });
}).listen(Number(port), '127.0.0.1');
process.on('SIGTERM', () => process.exit(0));
