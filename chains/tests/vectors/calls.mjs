// Makes calls.json with ethers, which shares no code with ours. Run it where `npm install ethers@6.17.0` ran:
// node calls.mjs > calls.json
import { Interface } from 'ethers';

// The test fills the placeholders with the same values.
const wallet = '0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed';
const whom = '0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359';
const token = '0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48';
const weth = '0xC02aaA39b223FE8D0A0e5C4F27eAD9083C756Cc2';
const amount = 250000000000n;
const least = 80000000000000000000n;
const path = `${token}0001f4${weth.slice(2)}`.toLowerCase();
const never = 2n ** 256n - 1n;

const calls = [
  ['deposit(uint256 {amount in usdc}, address {wallet})', 'deposit(uint256,address)', [amount, wallet]],
  ['redeem(uint256 {amount in vusdc}, address {wallet}, address {wallet})', 'redeem(uint256,address,address)', [amount, wallet, wallet]],
  [`exactInputSingle((address {token}, address ${weth}, uint24 500, address {wallet}, uint256 {amount}, uint256 {least in weth}, uint160 0))`,
    'exactInputSingle((address,address,uint24,address,uint256,uint256,uint160))', [[token, weth, 500, wallet, amount, least, 0]]],
  [`exactInput((bytes ${path}, address {wallet}, uint256 {amount in usdc}, uint256 {least in weth}))`,
    'exactInput((bytes,address,uint256,uint256))', [[path, wallet, amount, least]]],
  [`swapExactTokensForTokens(uint256 {amount}, uint256 {least in weth}, address[] [{token}, ${weth}], address {wallet}, uint256 ${never})`,
    'swapExactTokensForTokens(uint256,uint256,address[],address,uint256)', [amount, least, [token, weth], wallet, never]],
  ['exchange(int128 1, int128 0, uint256 {amount in usdc}, uint256 {least})', 'exchange(int128,int128,uint256,uint256)', [1, 0, amount, least]],
  ['supply(address {token}, uint256 {amount}, address {wallet}, uint16 0)', 'supply(address,uint256,address,uint16)', [token, amount, wallet, 0]],
  ['requestWithdrawalsWstETH(uint256[] [{amount in wsteth}], address {wallet})', 'requestWithdrawalsWstETH(uint256[],address)', [[amount], wallet]],
  ['deposit()', 'deposit()', []],
  ['mint(address {wallet}, uint256 {least in usdx})', 'mint(address,uint256)', [wallet, least]],
  ['burn(uint256 {amount in usdx})', 'burn(uint256)', [amount]],
  ['blacklist(address {whom})', 'blacklist(address)', [whom]],
  [`approve(address ${whom}, uint256 0)`, 'approve(address,uint256)', [whom, 0]],
];
const encode = ([text, signature, values]) => [text, new Interface([`function ${signature}`]).encodeFunctionData(signature, values).slice(2)];
console.log(JSON.stringify(Object.fromEntries(calls.map(encode)), null, 1));
