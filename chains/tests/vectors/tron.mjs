// Makes tron.json with TronWeb, which shares no code with ours. It writes the transactions from the values below,
// signs them, and reads them again. Run it where `npm install tronweb@6.5.1` ran: node tron.mjs > tron.json
import { TronWeb, utils } from 'tronweb';

const must = (found, what) => { if (!found) throw new Error(what); };

// The key 1, whose public half is the generator of secp256k1.
const secret = '1'.padStart(64, '0');
const tron = new TronWeb({ fullHost: 'http://127.0.0.1:1', privateKey: secret });
const own = TronWeb.address.fromPrivateKey(secret);
const payee = 'TUEZSdKsoDHQMeZwihtdoBiN46zxhGWYdH';
const usdt = 'TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t';

// Nodes ignore `timestamp`. Ours is the position of the log entry that requested the transfer.
const position = 165994940734573;
const block = '0000000004c4b40097a0ff6c3c1b1d4c9e1c1d2c3b4a59687766554433221100';
const usual = {
  ref_block_bytes: block.slice(12, 16), ref_block_hash: block.slice(16, 32),
  expiration: 1800003600000, timestamp: position,
};

const hex = (address) => TronWeb.address.toHex(address);
const message = (type, value, more = {}) => ({
  parameter: { value, type_url: `type.googleapis.com/protocol.${type}` }, type, ...more,
});
const pay = (more) => message('TransferContract', { owner_address: hex(own), to_address: hex(payee), amount: 60000 }, more);
const word = (address) => hex(address).slice(2).padStart(64, '0');
const call = (selector, more = {}) => message('TriggerSmartContract', {
  owner_address: hex(own), contract_address: hex(usdt),
  data: `${selector}${word(payee)}${(250e6).toString(16).padStart(64, '0')}`, ...more,
});
const permission = (type, name, id) => ({
  type, ...(id && { id }), permission_name: name, threshold: 1, keys: [{ address: hex(payee), weight: 1 }],
});
const change = message('AccountPermissionUpdateContract', {
  owner_address: hex(own), owner: permission(0, 'owner'),
  actives: [{ ...permission(2, 'active', 2), operations: '7fff1fc0033e0000000000000000000000000000000000000000000000000000' }],
});

async function vector(name, contract, more = {}) {
  const made = { visible: false, raw_data: { contract: [contract], ...usual, ...more } };
  const pb = utils.transaction.txJsonToPb(made);
  const unsigned = utils.transaction.txPbToRawDataHex(pb).toLowerCase();
  const id = utils.transaction.txPbToTxID(pb).replace(/^0x/, '');
  const read = utils.deserializeTx.deserializeTransaction(contract.type, unsigned);
  const lower = (value) => JSON.stringify(value).toLowerCase();
  for (const [field, value] of Object.entries(contract.parameter.value)) {
    const found = read.contract[0].parameter.value[field];
    must(typeof value === 'object' || lower(found) === lower(value), `${name}: ${field} is read as ${lower(found)}`);
  }
  const signature = utils.crypto.ECKeySign(utils.code.hexStr2byteArray(id), utils.code.hexStr2byteArray(secret));
  must(utils.crypto.ecRecover(id, signature).toLowerCase() === hex(own).toLowerCase(), `${name}: its signature`);
  return { name, unsigned, id, signature: signature.toLowerCase().replace(/^0x/, '') };
}

console.log(JSON.stringify({
  position, block, expires_ms: usual.expiration, own, payee, usdt,
  // What Strongroom writes.
  ours: [
    await vector('coins', pay()),
    await vector('token', call('a9059cbb'), { fee_limit: 30000000 }),
  ],
  // What it must refuse.
  others: [
    await vector('a permission change', change),
    await vector('a payment by another permission', pay({ Permission_id: 2 })),
    await vector('a payment with a note', pay(), { data: '6869' }),
    await vector('an approval', call('095ea7b3'), { fee_limit: 30000000 }),
    await vector('a call that also pays TRX', call('a9059cbb', { call_value: 5 }), { fee_limit: 30000000 }),
    await vector('a call without a limit', call('a9059cbb')),
    await vector('a vote', message('VoteWitnessContract', {
      owner_address: hex(own), votes: [{ vote_address: hex(payee), vote_count: 1 }],
    })),
  ],
}, null, 1));
