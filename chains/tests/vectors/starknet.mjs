// Makes starknet.json with starknet.js, which shares no code with ours. It hashes and signs the transactions below.
// Run it where `npm install starknet@10.8.0` ran: node starknet.mjs > starknet.json
import { CallData, EthSigner, cairo, constants, getChecksumAddress, hash, num, shortString, transaction } from 'starknet';

const must = (found, what) => { if (!found) throw new Error(what); };

// The key 1, whose public half is the generator of secp256k1.
const signer = new EthSigner(`0x${'1'.padStart(64, '0')}`);
const publicKey = await signer.getPubKey();
// Of EthAccountUpgradeable of OpenZeppelin's Contracts for Cairo 3.0.0.
const classHash = '0x000b5bcc16b8b0d86c24996e22206f6071bb8d7307837a02720f0ce2fa1b3d7c';
const halves = (value) => { const { low, high } = cairo.uint256(value); return [low, high].map(num.toHex); };
const point = publicKey.slice(publicKey.length - 128);
const constructor = [point.slice(0, 64), point.slice(64)].flatMap((part) => halves(`0x${part}`));
const own = hash.calculateContractAddressFromHash('0x0', classHash, constructor, 0);
const payee = getChecksumAddress('0x53c91253bc9682c04929ca02ed00b3e423f6710d2ee7e0d5ebb06f3ecf368a8');
const strk = getChecksumAddress('0x4718f5a0fc34cc1af16a1cdee98ffb20c31f5cd61d6ab07201858f4287c938d');
const usdc = getChecksumAddress('0x33068f6539f8e6e6b131e6b2b814e6c34a5224bc66947c47dab9dfee93b35fb');

const usual = {
  walletAddress: own, chainId: constants.StarknetChainId.SN_MAIN, cairoVersion: '1', version: '0x3', nonce: 8n, tip: 1_000_000n,
  resourceBounds: {
    l1_gas: { max_amount: 0n, max_price_per_unit: 90_000_000_000_000n },
    l2_gas: { max_amount: 30_000_000n, max_price_per_unit: 6_000_000_000n },
    l1_data_gas: { max_amount: 2_000n, max_price_per_unit: 80_000_000n },
  },
  paymasterData: [], accountDeploymentData: [], nonceDataAvailabilityMode: 'L1', feeDataAvailabilityMode: 'L1',
};
const call = (contractAddress, entrypoint, calldata) => ({ contractAddress, entrypoint, calldata: CallData.compile(calldata) });
const transfer = (token, amount) => call(token, 'transfer', [payee, cairo.uint256(amount)]);

// What the hash covers, each number with 32 bytes.
const bound = (name, { max_amount: most, max_price_per_unit: price }) =>
  (BigInt(shortString.encodeShortString(name)) << 192n) | (most << 128n) | price;
const modes = (of) => [of.nonceDataAvailabilityMode, of.feeDataAvailabilityMode].map((mode) => (mode === 'L2' ? 1 : 0));
const flat = (calls, of) => [
  shortString.encodeShortString('invoke'), of.version, of.walletAddress, of.tip,
  bound('L1_GAS', of.resourceBounds.l1_gas), bound('L2_GAS', of.resourceBounds.l2_gas),
  bound('L1_DATA', of.resourceBounds.l1_data_gas), ...of.paymasterData, of.chainId, of.nonce,
  (BigInt(modes(of)[0]) << 32n) | BigInt(modes(of)[1]), ...of.accountDeploymentData,
  ...transaction.getExecuteCalldata(calls, '1'),
].map((word) => BigInt(word).toString(16).padStart(64, '0')).join('');

const hashOf = (calls, of) => hash.calculateInvokeTransactionHash({
  ...of, senderAddress: of.walletAddress, compiledCalldata: transaction.getExecuteCalldata(calls, '1'),
  nonceDataAvailabilityMode: modes(of)[0], feeDataAvailabilityMode: modes(of)[1],
});
const hex = (signature) => [signature].flat().map(num.toHex);

async function vector(name, calls, more = {}) {
  const of = { ...usual, ...more };
  const id = hashOf(calls, of);
  const calldata = transaction.getExecuteCalldata(calls, '1').map(num.toHex);
  const signature = hex(await signer.signTransaction(calls, of));
  must(signature.length === 5, `${name}: ${signature}`);
  return { name, unsigned: flat(calls, of), id: BigInt(id).toString(16).padStart(64, '0'), calldata, signature };
}

const first = { ...usual, nonce: 1n };
const opening = { ...first, nonce: 0n };
const deployed = await signer.signDeployAccountTransaction({
  ...opening, classHash, contractAddress: own, addressSalt: '0x0', constructorCalldata: constructor,
});

console.log(JSON.stringify({
  own: getChecksumAddress(own), payee, strk, usdc,
  // What Strongroom writes.
  ours: [
    await vector('coins', [transfer(strk, 60000)]),
    await vector('token', [transfer(usdc, 250e6)]),
    await vector('cancellation', []),
    await vector('first payment', [transfer(strk, 60000)], first),
  ],
  // What comes with the first payment.
  first: {
    constructor, deployment: hex(deployed), instead: hex(await signer.signTransaction([], opening)),
  },
  // What it must refuse.
  others: [
    await vector('a multicall with an additional call', [transfer(strk, 60000), transfer(usdc, 1)]),
    await vector('an upgrade of the account', [call(own, 'upgrade', ['0x1234'])]),
    await vector('another key for the account', [call(own, 'set_public_key', [...constructor, []])]),
    await vector('an approval', [call(strk, 'approve', [payee, cairo.uint256(60000)])]),
    await vector('an amount above 2^128', [transfer(strk, 1n << 128n)]),
    await vector('a paymaster', [transfer(strk, 60000)], { paymasterData: ['0x1'] }),
    await vector('a deployment with it', [transfer(strk, 60000)], { accountDeploymentData: ['0x1'] }),
    await vector('a tip above 2^64', [transfer(strk, 60000)], { tip: 1n << 64n }),
    await vector('data published elsewhere', [transfer(strk, 60000)], { feeDataAvailabilityMode: 'L2' }),
    await vector('another network', [transfer(strk, 60000)], { chainId: constants.StarknetChainId.SN_SEPOLIA }),
    await vector('another account', [transfer(strk, 60000)], { walletAddress: payee }),
    await vector('the nonce of a deployment', [transfer(strk, 60000)], { nonce: 0n }),
  ],
}, null, 1));
