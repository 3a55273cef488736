// A Solana simulator for tests: the runtime (litesvm) behind a validator's JSON-RPC. The runtime
// executes every transaction, while blocks, finality and blockhash expiry are simulated here. It
// mines only on request.
//
// Usage: node solana.mjs PORT MODULES, where MODULES is the directory node_modules with litesvm.
import http from 'node:http';
import { createRequire } from 'node:module';
import { randomBytes } from 'node:crypto';

const [port, modules] = process.argv.slice(2);
const load = createRequire(`${modules}/litesvm/package.json`);
const { LiteSVM, FailedTransactionMetadata } = load('litesvm');
const kit = load('@solana/kit');
const { findAssociatedTokenPda } = load('@solana-program/token');

// Devnet's genesis hash, because the simulator poses as that network.
const GENESIS = 'EtWTRABZaYq6iMfeYKouRu166VU2xqa1wcaWoxPkrZBG';
const TOKENS = ['TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA', 'TokenzQdBNbLqP5VEhdkAS6EPFLC1PHnBqCXEpPxuEb'];
// A block is finalized once this many blocks follow it.
const FINAL = 2;
// Every fourth slot has no block.
const SKIPPED = 4;
const VALID_FOR = 150;
const NO_ACCOUNT = {
  programAddress: kit.address('11111111111111111111111111111111'), data: new Uint8Array(), lamports: kit.lamports(0n), executable: false, space: 0n,
};

const base58 = kit.getBase58Decoder();
const fromBase58 = kit.getBase58Encoder();
// `processed` takes the place of the runtime's history, which a reorg couldn't undo.
const svm = new LiteSVM().withBlockhashCheck(false).withTransactionHistory(0n);
const fresh = () => base58.decode(randomBytes(32));
const blocks = [{ slot: 0, hash: GENESIS, parent: GENESIS, transactions: [] }];
const processed = new Map(); // signature -> what getTransaction says
let waiting = []; // what the next block contains
let price = 0; // transactions that offer less for each unit wait

const last = () => blocks.at(-1);
const final = () => blocks[Math.max(0, blocks.length - 1 - FINAL)];
const fail = (code, message) => { throw { code, message }; };

function account(key) {
  const found = svm.getAccount(kit.address(key));
  return found.exists && found.lamports > 0n ? found : null;
}

function tokenBalance(key, place) {
  const found = account(key);
  if (!found || !TOKENS.includes(found.programAddress) || found.data.length < 165) return [];
  const data = Buffer.from(found.data);
  // With extensions, the byte after a token account says what kind of account it is.
  if (data.length > 165 && data[165] !== 2) return [];
  const [mint, owner] = [0, 32].map((at) => base58.decode(data.subarray(at, at + 32)));
  const uiTokenAmount = { amount: String(data.readBigUInt64LE(64)), decimals: 6, uiAmount: null, uiAmountString: '' };
  return [{ accountIndex: place, mint, owner, programId: found.programAddress, uiTokenAmount }];
}

const lamports = (keys) => keys.map((key) => Number(account(key)?.lamports ?? 0n));
const tokens = (keys) => keys.flatMap(tokenBalance);

// Snapshots these accounts, so that they can be restored.
function save(keys) {
  const saved = keys.map((key) => svm.getAccount(kit.address(key))).filter((one) => !one.executable);
  return () => saved.forEach((one) => svm.setAccount(one.exists ? one : { ...NO_ACCOUNT, address: one.address }));
}

// Runs something, and records what it did to these accounts.
function record(signature, keys, fee, raw, run) {
  const undo = save(keys);
  const before = { preBalances: lamports(keys), preTokenBalances: tokens(keys) };
  const err = run();
  const after = { postBalances: lamports(keys), postTokenBalances: tokens(keys) };
  const accountKeys = keys.map((pubkey) => ({ pubkey, signer: false, writable: true, source: 'transaction' }));
  return { transaction: { signatures: [signature], accountKeys }, meta: { err, fee, ...before, ...after }, raw, undo };
}

function read(bytes) {
  const transaction = kit.getTransactionDecoder().decode(bytes);
  const message = kit.getCompiledTransactionMessageDecoder().decode(transaction.messageBytes);
  const signatures = Object.values(transaction.signatures);
  if (signatures.some((signature) => !signature)) fail(-32003, 'Transaction signature verification failure');
  const offered = message.instructions.map((call) => Buffer.from(call.data ?? [])).find((data) => data[0] === 3 && data.length === 9);
  // It starts with `AdvanceNonceAccount`, so the runtime itself checks its blockhash.
  const isDurable = Buffer.from(message.instructions[0]?.data ?? []).toString('hex') === '04000000';
  return {
    isDurable, transaction, keys: message.staticAccounts, signature: base58.decode(signatures[0]), blockhash: message.lifetimeToken,
    signatures: signatures.length, price: offered ? Number(offered.readBigUInt64LE(1)) : 0, bytes,
  };
}

// Agave's error messages.
function told(error) {
  const text = String(error);
  const custom = /index: (\d+).*code: (\d+)/.exec(text);
  if (custom) return `Error processing Instruction ${custom[1]}: custom program error: 0x${Number(custom[2]).toString(16)}`;
  return text;
}

const isValid = (blockhash) => {
  const born = blocks.findIndex((block) => block.hash === blockhash);
  return born >= 0 && blocks.length - 1 - born <= VALID_FOR;
};

const isAlive = (one) => one.isDurable || isValid(one.blockhash);

// Simulates or executes a transaction.
function runtime(method, one) {
  try {
    return svm.withBlockhashCheck(one.isDurable)[method](one.transaction);
  } finally {
    svm.withBlockhashCheck(false);
  }
}

function send(text) {
  const one = read(Buffer.from(text, 'base64'));
  const refuse = (why) => fail(-32002, `Transaction simulation failed: ${why}`);
  if (processed.has(one.signature)) refuse('This transaction has already been processed');
  if (!isAlive(one)) refuse('Blockhash not found');
  const tried = runtime('simulateTransaction', one);
  if (tried instanceof FailedTransactionMetadata) refuse(told(tried.err()));
  if (!waiting.some((known) => known.signature === one.signature)) waiting.push(one);
  return one.signature;
}

function execute(one) {
  const fee = 5_000 * one.signatures;
  const done = record(one.signature, one.keys, fee, one.bytes, () => {
    const result = runtime('sendTransaction', one);
    return result instanceof FailedTransactionMetadata ? { failed: told(result.err()) } : null;
  });
  // The priority fee, too: what the payer lost and no account received.
  const sum = (all) => all.reduce((a, b) => a + b, 0);
  done.meta.fee = sum(done.meta.preBalances) - sum(done.meta.postBalances);
  return done;
}

function mine(count) {
  for (let made = 0; made < count; made += 1) {
    const slot = last().slot + (((last().slot + 1) % SKIPPED) === 0 ? 2 : 1);
    const [now, later] = [[], []];
    for (const one of waiting) (one.run || one.price >= price ? now : later).push(one);
    waiting = later.filter(isAlive);
    svm.warpToSlot(BigInt(slot));
    const transactions = now.filter((one) => one.run || isAlive(one)).map((one) => (one.run ? one.run() : execute(one)));
    blocks.push({ slot, hash: fresh(), parent: last().hash, transactions });
    for (const one of transactions) processed.set(one.transaction.signatures[0], { ...one, slot });
  }
  return last().slot;
}

// Reorgs the last blocks and drops their transactions, as if another node were responding.
function replace(count) {
  for (const { transactions } of blocks.splice(-count).reverse()) {
    for (const { transaction, undo } of transactions.reverse()) {
      undo();
      processed.delete(transaction.signatures[0]);
    }
  }
  return mine(count + 1);
}

// Queues a third party's action for the next block.
function others(keys, run) {
  const signature = base58.decode(randomBytes(64));
  waiting.push({ run: () => record(signature, keys, 5_000, Buffer.alloc(0), () => { run(); return null; }) });
  return signature;
}

const put = (key, programAddress, data) => svm.setAccount({
  address: kit.address(key), programAddress: kit.address(programAddress), data, lamports: kit.lamports(3_000_000n), executable: false,
  space: BigInt(data.length),
});

// Adds to the balance of the token account at `place`, which needn't exist yet.
function credit(place, mint, owner, units) {
  const data = Buffer.from(account(place)?.data ?? Buffer.alloc(165));
  [mint, owner].forEach((key, index) => Buffer.from(fromBase58.encode(key)).copy(data, index * 32));
  data.writeBigUInt64LE(data.readBigUInt64LE(64) + units, 64);
  data[108] = 1;
  put(place, account(mint).programAddress, data);
}

const home = async (mint, owner) => {
  const tokenProgram = kit.address(account(mint).programAddress);
  const [found] = await findAssociatedTokenPda({ mint: kit.address(mint), owner: kit.address(owner), tokenProgram });
  return found;
};

// Reads the state as of the last finalized block.
function finalized(look) {
  const recent = blocks.slice(-FINAL).flatMap(({ transactions }) => transactions).reverse();
  const redo = save(recent.flatMap(({ transaction }) => transaction.accountKeys.map(({ pubkey }) => pubkey)));
  recent.forEach(({ undo }) => undo());
  try { return look(); } finally { redo(); }
}

const at = (value) => ({ context: { slot: final().slot }, value });

function block(slot, details) {
  const found = blocks.find((one) => one.slot === slot);
  if (slot > final().slot) fail(-32004, `Block not available for slot ${slot}`);
  if (!found) fail(-32007, `Slot ${slot} was skipped, or missing due to ledger jump to recent snapshot`);
  const height = blocks.indexOf(found);
  const told = { blockhash: found.hash, previousBlockhash: found.parent, parentSlot: blocks[Math.max(0, height - 1)].slot, blockHeight: height };
  if (details !== 'accounts') return told;
  return { ...told, transactions: found.transactions.map(({ transaction, meta }) => ({ transaction, meta, version: 'legacy' })) };
}

function status(signature) {
  const found = processed.get(signature);
  if (!found) return null;
  const confirmationStatus = found.slot <= final().slot ? 'finalized' : 'confirmed';
  return { slot: found.slot, confirmations: null, err: found.meta.err, confirmationStatus };
}

const methods = {
  // A real validator's methods.
  getGenesisHash: () => GENESIS,
  getSlot: () => final().slot,
  isBlockhashValid: (blockhash) => at(isValid(blockhash)),
  getBlockHeight: () => blocks.length - 1,
  getBlock: (slot, { transactionDetails }) => block(slot, transactionDetails),
  // Each slot adds its 400 ms to the real time, so that time passes whether or not a test mines.
  getBlockTime: (slot) => Math.floor(Date.now() / 1000 + slot * 0.4),
  getBlocksWithLimit: (from, most) => blocks.filter(({ slot }) => from <= slot && slot <= final().slot).slice(0, most).map(({ slot }) => slot),
  getLatestBlockhash: () => at({ blockhash: last().hash, lastValidBlockHeight: blocks.length - 1 + VALID_FOR }),
  getRecentPrioritizationFees: () => blocks.slice(-150).map(({ slot }) => ({ slot, prioritizationFee: price })),
  getMinimumBalanceForRentExemption: (size) => Number(svm.minimumBalanceForRentExemption(BigInt(size))),
  getSignatureStatuses: (signatures) => at(signatures.map(status)),
  getTransaction: (signature, options) => {
    const found = processed.get(signature);
    if (!found || (options?.commitment !== 'confirmed' && found.slot > final().slot)) return null;
    return { slot: found.slot, transaction: [Buffer.from(found.raw).toString('base64'), 'base64'], meta: found.meta };
  },
  getSignaturesForAddress: (key) => [...processed].reverse()
    .filter(([, { slot, transaction }]) => slot <= final().slot && transaction.accountKeys.some(({ pubkey }) => pubkey === key))
    .map(([signature, { slot, meta }]) => ({ signature, slot, err: meta.err })),
  getMultipleAccounts: (keys) => at(finalized(() => keys.map((key) => {
    const found = account(key);
    return found && {
      lamports: Number(found.lamports), owner: found.programAddress, data: [Buffer.from(found.data).toString('base64'), 'base64'],
    };
  }))),
  getBalance: (key) => at(lamports([key])[0]),
  // Only in the encoding `jsonParsed`.
  getTokenAccountsByOwner: (key, { programId }) => at(svm.getProgramAccounts(kit.address(programId)).flatMap(({ address: pubkey }) => (
    tokenBalance(pubkey, 0).filter(({ owner }) => owner === key).map(({ mint, owner, uiTokenAmount: tokenAmount }) => (
      { pubkey, account: { owner: programId, data: { parsed: { type: 'account', info: { mint, owner, tokenAmount } } } } }
    ))
  ))),
  sendTransaction: (text) => send(text),
  simulateTransaction: (text) => {
    svm.withSigverify(false);
    const tried = svm.simulateTransaction(kit.getTransactionDecoder().decode(Buffer.from(text, 'base64')));
    svm.withSigverify(true);
    const failed = tried instanceof FailedTransactionMetadata ? told(tried.err()) : null;
    const custom = /Instruction (\d+): custom program error: (0x.*)/.exec(failed ?? '');
    const err = custom ? { InstructionError: [Number(custom[1]), { Custom: Number(custom[2]) }] } : failed;
    return at({ err, logs: tried.meta().logs() });
  },
  // Test-only methods.
  mine,
  replace,
  fund: (key, amount) => others([key], () => {
    // With the same blockhash, a second payment of the same amount would be the same transaction.
    svm.expireBlockhash();
    svm.airdrop(kit.address(key), kit.lamports(BigInt(amount)));
  }),
  evict: () => { waiting = waiting.filter((one) => one.run); return null; },
  setPrice: (offered) => { price = offered; return null; },
  balance: (key) => String(account(key)?.lamports ?? 0n),
  // Creates a token with 6 decimals. `extensions` are Token-2022 extensions, in hex.
  createToken: (program, extensions) => {
    const key = fresh();
    const data = Buffer.alloc(extensions ? 166 : 82);
    data[44] = 6;
    data[45] = 1;
    if (extensions) data[165] = 1;
    put(key, program, Buffer.concat([data, Buffer.from(extensions ?? '', 'hex')]));
    return key;
  },
  payToken: async (mint, owner, units) => {
    const place = await home(mint, owner);
    return others([place], () => credit(place, mint, owner, BigInt(units)));
  },
  // Moves all of an owner's tokens and closes the account, ahead of the pending transactions.
  sweepToken: async (mint, owner, to) => {
    const [from, place] = [await home(mint, owner), await home(mint, to)];
    others([from, place], () => {
      const swept = account(from);
      if (!swept) return;
      credit(place, mint, to, Buffer.from(swept.data).readBigUInt64LE(64));
      svm.setAccount({ ...NO_ACCOUNT, address: swept.address });
    });
    waiting.unshift(waiting.pop());
    return null;
  },
  // Creates a durable nonce account: its version, state, authority, value and fee per signature.
  createNonce: (authority) => {
    const nonce = { account: fresh(), blockhash: fresh() };
    const keys = [authority, nonce.blockhash].map((key) => fromBase58.encode(key));
    const data = Buffer.concat([Buffer.from('0100000001000000', 'hex'), ...keys, Buffer.from('8813000000000000', 'hex')]);
    put(nonce.account, '11111111111111111111111111111111', data);
    return nonce;
  },
  newPayee: fresh,
  // Sets whether an owner requires a memo on incoming transfers (Token-2022 extension 8). The owner
  // must already hold the token.
  demandMemo: async (mint, owner, demands) => {
    const place = await home(mint, owner);
    const memo = [2, 8, 0, 1, 0, demands ? 1 : 0];
    put(place, account(mint).programAddress, Buffer.concat([Buffer.from(account(place).data).subarray(0, 165), Buffer.from(memo)]));
    return null;
  },
  tokenBalance: async (mint, owner) => tokenBalance(await home(mint, owner), 0)[0]?.uiTokenAmount.amount ?? '0',
};

async function respond(asked) {
  const { id, method, params } = JSON.parse(asked);
  try {
    if (!methods[method]) fail(-32601, 'Method not found');
    return { jsonrpc: '2.0', id, result: (await methods[method](...(params ?? []))) ?? null };
  } catch (error) {
    const { code, message } = error;
    return { jsonrpc: '2.0', id, error: { code: Number.isInteger(code) ? code : -32603, message: String(message) } };
  }
}

http.createServer((request, response) => {
  const parts = [];
  request.on('data', (part) => parts.push(part));
  request.on('end', async () => {
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify(await respond(Buffer.concat(parts))));
  });
}).listen(Number(port), '127.0.0.1');
process.on('SIGTERM', () => process.exit(0));
