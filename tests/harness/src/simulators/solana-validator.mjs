// Starts solana-test-validator in the current directory, and proxies requests to it. Only the
// genesis hash is replaced, so that it poses as devnet. Third parties act through real
// transactions. The validator produces blocks on its own, so `mine` only waits.
//
// Usage: node solana-validator.mjs PORT MODULES, where MODULES is the directory node_modules with litesvm.
import http from 'node:http';
import net from 'node:net';
import os from 'node:os';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const [port, modules] = process.argv.slice(2);
const load = createRequire(`${modules}/litesvm/package.json`);
const kit = load('@solana/kit');
const system = load('@solana-program/system');
const token = load('@solana-program/token');

const DEVNET_GENESIS = 'EtWTRABZaYq6iMfeYKouRu166VU2xqa1wcaWoxPkrZBG';
const DECIMALS = 6;
const POLL_MS = 200;
const CONFIRMED = { commitment: 'confirmed' };

// The stranger has all coins, pays all fees of tests, and issues all tokens.
const stranger = await kit.generateKeyPairSigner();
const payees = new Map(); // address -> key

// Returns a free port whose successor is free too, because the validator takes that for its WebSockets.
async function freePorts() {
  const first = net.createServer().listen(0);
  await once(first, 'listening');
  const lower = first.address().port;
  const second = net.createServer().listen(lower + 1);
  const isFree = await once(second, 'listening').then(() => true, () => false);
  first.close();
  second.close();
  return isFree ? lower : freePorts();
}

const rpcPort = await freePorts();
const gossipPort = await freePorts();
const options = {
  ledger: 'ledger',
  mint: stranger.address,
  'rpc-port': rpcPort,
  'faucet-port': await freePorts(),
  'gossip-port': gossipPort,
  'dynamic-port-range': `${gossipPort + 1}-${gossipPort + 100}`,
  // A quarter of a real slot, because tests wait for 32 slots until a block is final.
  'ticks-per-slot': 16,
  // Otherwise it soon deletes old blocks.
  'limit-ledger-size': 10_000_000,
};
const validator = spawn('setpriv', [
  '--pdeathsig', 'KILL', '--', process.env.STRONGROOM_SOLANA_TEST_VALIDATOR ?? 'solana-test-validator', '--log',
  ...Object.entries(options).map(([name, value]) => `--${name}=${value}`),
], { stdio: 'inherit', detached: true, env: { ...process.env, RUST_LOG: 'error', PATH: `${process.env.PATH}:${modules}/../bin` } });
validator.on('exit', () => {
  console.error('solana-test-validator has ended. If it is missing, run `scripts/install solana`');
  process.exit(1);
});

async function forward(body) {
  const headers = { 'content-type': 'application/json' };
  return (await fetch(`http://127.0.0.1:${rpcPort}`, { method: 'POST', headers, body })).text();
}

async function call(method, ...params) {
  const { result, error } = JSON.parse(await forward(JSON.stringify({ jsonrpc: '2.0', id: 1, method, params })));
  if (error) throw new Error(`${method}: ${JSON.stringify(error)}`);
  return result;
}

async function until(isDone) {
  while (!(await isDone())) await sleep(POLL_MS);
}

// Two of the validator's threads spin. On a busy host they would make each slot last for seconds.
function slowIdleThreads() {
  const threads = `/proc/${validator.pid}/task`;
  for (const thread of readdirSync(threads)) {
    try {
      const name = readFileSync(`${threads}/${thread}/comm`, 'utf8');
      if (/solBnkTxSched|solRepairSvc/.test(name)) os.setPriority(Number(thread), os.constants.priority.PRIORITY_LOW);
    } catch {
      // The thread has ended.
    }
  }
}

const finalSlot = () => call('getSlot', { commitment: 'finalized' });
const started = until(() => call('getSlot', CONFIRMED).then((slot) => slot > 0, () => false)).then(slowIdleThreads);

// Sends a transaction of version 0, and waits until it has this commitment.
async function transact(commitment, instructions) {
  const { value: lifetime } = await call('getLatestBlockhash', CONFIRMED);
  const signed = await kit.signTransactionMessageWithSigners(kit.pipe(
    kit.createTransactionMessage({ version: 0 }),
    (message) => kit.setTransactionMessageFeePayerSigner(stranger, message),
    (message) => kit.setTransactionMessageLifetimeUsingBlockhash(lifetime, message),
    (message) => kit.appendTransactionMessageInstructions(instructions, message),
  ));
  const encoded = kit.getBase64EncodedWireTransaction(signed);
  const signature = await call('sendTransaction', encoded, { encoding: 'base64', preflightCommitment: 'confirmed' });
  await until(async () => {
    const [status] = (await call('getSignatureStatuses', [signature])).value;
    if (status?.err) throw new Error(JSON.stringify(status.err));
    return [commitment, 'finalized'].includes(status?.confirmationStatus);
  });
  return signature;
}

const account = async (address) => (await call('getAccountInfo', address, { ...CONFIRMED, encoding: 'base64' })).value;
const programOf = async (mint) => (await account(mint)).owner;
const tokenAccount = async (mint, owner) => (await token.findAssociatedTokenPda({ mint, owner, tokenProgram: await programOf(mint) }))[0];
const writable = (address) => ({ address, role: kit.AccountRole.WRITABLE });
const signing = (signer) => ({ address: signer.address, role: kit.AccountRole.WRITABLE_SIGNER, signer });

// The instructions of Token-2022 that add an extension to a mint, by its type: a fee of 0, and a hook without a program.
const ADD_EXTENSION = {
  1: [26, 0, ...Buffer.alloc(12)],
  14: [36, 0, ...kit.getAddressEncoder().encode(stranger.address), ...Buffer.alloc(32)],
};

// Each extension is encoded as type, length and value.
const typesOf = (bytes) => (bytes.length ? [bytes.readUInt16LE(0), ...typesOf(bytes.subarray(4 + bytes.readUInt16LE(2)))] : []);

// The same methods as in solana.mjs, as far as a real node allows them.
const methods = {
  getGenesisHash: () => DEVNET_GENESIS,
  mine: async (count) => {
    const slot = await call('getSlot', { commitment: 'processed' });
    if (count > 0) await until(async () => (await finalSlot()) >= slot + count);
  },
  fund: (destination, amount) => transact('confirmed', [system.getTransferSolInstruction({ source: stranger, destination, amount })]),
  balance: async (address) => String((await account(address))?.lamports ?? 0),
  createToken: async (programAddress, hex = '') => {
    const mint = await kit.generateKeyPairSigner();
    const extensions = Buffer.from(hex, 'hex');
    const space = hex ? 166 + extensions.length : 82;
    const lamports = await call('getMinimumBalanceForRentExemption', space);
    await transact('finalized', [
      system.getCreateAccountInstruction({ payer: stranger, newAccount: mint, lamports, space, programAddress }),
      ...typesOf(extensions).map((type) => ({ programAddress, accounts: [writable(mint.address)], data: Uint8Array.from(ADD_EXTENSION[type]) })),
      token.getInitializeMint2Instruction({ mint: mint.address, decimals: DECIMALS, mintAuthority: stranger.address }, { programAddress }),
    ]);
    return mint.address;
  },
  payToken: async (mint, payee, amount) => {
    const programAddress = await programOf(mint);
    const source = await tokenAccount(mint, stranger.address);
    const destination = await tokenAccount(mint, payee);
    const open = (ata, owner) => token.getCreateAssociatedTokenIdempotentInstruction({ payer: stranger, ata, owner, mint, tokenProgram: programAddress });
    return transact('confirmed', [
      open(source, stranger.address),
      open(destination, payee),
      token.getMintToInstruction({ mint, token: source, mintAuthority: stranger, amount }, { programAddress }),
      token.getTransferCheckedInstruction({ source, mint, destination, authority: stranger, amount, decimals: DECIMALS }, { programAddress }),
    ]);
  },
  newPayee: async () => {
    const payee = await kit.generateKeyPairSigner();
    payees.set(payee.address, payee);
    return payee.address;
  },
  // Makes room for extension 8 in the payee's token account, and switches it on or off.
  demandMemo: async (mint, payee, demands) => {
    const programAddress = await programOf(mint);
    const target = writable(await tokenAccount(mint, payee));
    const owner = signing(payees.get(payee));
    const systemProgram = { address: system.SYSTEM_PROGRAM_ADDRESS, role: kit.AccountRole.READONLY };
    await transact('confirmed', [
      { programAddress, accounts: [target, signing(stranger), systemProgram, owner], data: Uint8Array.of(29, 8, 0) },
      { programAddress, accounts: [target, owner], data: Uint8Array.of(30, demands ? 0 : 1) },
    ]);
  },
  tokenBalance: async (mint, owner) => {
    const held = await account(await tokenAccount(mint, owner));
    return String(held ? Buffer.from(held.data[0], 'base64').readBigUInt64LE(64) : 0);
  },
};

async function respond(body) {
  const { id, method, params } = JSON.parse(body);
  await started;
  try {
    if (!methods[method]) return await forward(body);
    return JSON.stringify({ jsonrpc: '2.0', id, result: (await methods[method](...(params ?? []))) ?? null });
  } catch (error) {
    return JSON.stringify({ jsonrpc: '2.0', id, error: { code: -32603, message: error.message } });
  }
}

http.createServer((request, response) => {
  const parts = [];
  request.on('data', (part) => parts.push(part));
  request.on('end', async () => {
    response.setHeader('content-type', 'application/json');
    response.end(await respond(Buffer.concat(parts)));
  });
}).listen(Number(port), '127.0.0.1');
process.on('SIGTERM', () => process.exit(0));
