// Builds the package when npm installs or packs it.
//
// `npm install PATH` only links this directory. It runs this script, but installs none of the
// package's dependencies, and Node looks for them here rather than in the project.

import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";

const node = (...args) => execFileSync(process.execPath, args, { stdio: "inherit" });
const compiler = "node_modules/typescript/bin/tsc";

if (!existsSync(compiler)) {
  // The flags override settings that are inherited from the outer npm.
  const flags = ["--prefix=.", "--global=false", "--include=dev", "--ignore-scripts", "--no-audit", "--no-fund"];
  node(process.env.npm_execpath, "ci", ...flags);
}
node(compiler);
