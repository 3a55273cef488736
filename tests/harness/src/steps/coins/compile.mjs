// Compiles Coins.sol to one .hex file for each contract. Run it in a directory with the packages:
//   npm install solc@0.8.30 @openzeppelin/contracts@5.4.0 && node .../compile.mjs
import { createRequire } from 'node:module';
import fs from 'node:fs';
import path from 'node:path';

const solc = createRequire(path.join(process.cwd(), 'x.js'))('solc');
const directory = import.meta.dirname;
const source = fs.readFileSync(path.join(directory, 'Coins.sol'), 'utf8');
const settings = {
  evmVersion: 'cancun',
  optimizer: { enabled: true, runs: 1 },
  metadata: { appendCBOR: false, bytecodeHash: 'none' },
  debug: { revertStrings: 'default' },
  outputSelection: { '*': { '*': ['evm.bytecode.object', 'evm.methodIdentifiers'] } },
};
const input = JSON.stringify({ language: 'Solidity', sources: { Coins: { content: source } }, settings });
const read = (file) => ({ contents: fs.readFileSync(path.join('node_modules', file), 'utf8') });
const output = JSON.parse(solc.compile(input, { import: read }));
for (const error of output.errors ?? []) console.error(error.formattedMessage);
for (const [name, contract] of Object.entries(output.contracts.Coins)) {
  // The sandbox ships Coin as its demo token.
  const target = name === 'Coin' ? path.join(directory, '../../../../../sandbox/src/regtest') : directory;
  fs.writeFileSync(path.join(target, `${name}.hex`), `${contract.evm.bytecode.object}\n`);
  console.log(name, contract.evm.methodIdentifiers);
}
