// Verifies receipts (C2SP tlog-proof) against a witness policy (C2SP tlog-policy), like
// tools/verify/check_receipt.py, except for ML-DSA signatures, which browsers can't verify yet.
// tools/verify/check_reserves.html must work as a single file, so it contains a copy of this one.

const HEADER = "c2sp.org/tlog-proof@v1";
const [ED25519, COSIGNATURE] = [1, 4];

const utf8 = (text) => new TextEncoder().encode(text);
const base64 = (text) => Uint8Array.from(atob(text), (sign) => sign.charCodeAt(0));
const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
const fail = (why) => { throw new Error(why); };
const demand = (holds, why) => holds || fail(why);

async function sha256(...parts) {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", await new Blob(parts).arrayBuffer()));
}

/// Parses a verifier key into its name, key ID, type and public key.
async function verifierKey(text) {
  const [, name, id, rest] = /^([^+]+)\+([0-9a-f]{8})\+(.+)$/.exec(text) ?? fail("the policy has a malformed key");
  const key = base64(rest);
  const own = hex((await sha256(utf8(`${name}\n`), key)).slice(0, 4));
  demand(own === id, `the policy has a wrong key id for ${name}`);
  return { name, id, kind: key[0], key: key.slice(1) };
}

/// Returns whether `by` has signed the checkpoint, or null if this browser can't verify its
/// signature. Throws on an invalid signature.
async function signed(by, { text, signatures }) {
  const own = signatures.filter((one) => one.name === by.name && hex(one.bytes.slice(0, 4)) === by.id);
  if (!own.length) return false;
  if (by.kind !== ED25519 && by.kind !== COSIGNATURE) return null;
  const key = await crypto.subtle.importKey("raw", by.key, "Ed25519", false, ["verify"]);
  for (const { bytes } of own) {
    let [signature, message] = [bytes.slice(4), text];
    if (by.kind === COSIGNATURE) {
      const time = new DataView(signature.buffer).getBigUint64(0);
      [signature, message] = [signature.slice(8), `cosignature/v1\ntime ${time}\n${text}`];
    }
    demand(await crypto.subtle.verify("Ed25519", key, signature, utf8(message)), `a signature of ${by.name} is false`);
  }
  return true;
}

/// Returns who has signed a checkpoint, and whether they satisfy the policy.
async function signers(note, policy) {
  const [origin] = note.text.split("\n");
  const [held, witnesses, unverified, logs] = [{}, [], [], []];
  let enough = false;
  // If the policy repeated one of these, a witness could count twice.
  const seen = new Set();
  const once = (kind, value) => {
    demand(!seen.has(`${kind} ${value}`), `the policy repeats a ${kind}`);
    seen.add(`${kind} ${value}`);
  };
  for (const line of policy.split("\n")) {
    const [kind, ...words] = line.split(/\s+/);
    if (kind === "log") {
      const key = await verifierKey(words[0]);
      once("key", hex(key.key));
      if (key.name === origin) logs.push(key);
    } else if (kind === "witness") {
      const key = await verifierKey(words[1]);
      once("witness", key.name);
      once("key", hex(key.key));
      const has = await signed(key, note);
      if (has) witnesses.push(key.name);
      if (has === null) unverified.push(key.name);
      held[words[0]] = has === true;
    } else if (kind === "group") {
      const [name, least, ...members] = words;
      const needed = { any: 1, all: members.length }[least] ?? Number(least);
      demand(needed >= 1, "the policy has a group without a threshold");
      for (const member of members) once("member", member);
      held[name] = members.filter((member) => held[member]).length >= needed;
    } else if (kind === "quorum") {
      enough = held[words[0]] === true;
    } else {
      demand(!kind || kind.startsWith("#"), `the policy has a line that begins with ${kind}`);
    }
  }
  const log = logs.find((key) => key.kind === ED25519) ?? fail(`the policy has no key of ${origin}`);
  demand(await signed(log, note), "the log has not signed this checkpoint");
  demand(enough || unverified.length, "too few witnesses have signed the log");
  return { origin, witnesses, unverified, enough };
}

/// Verifies an inclusion proof (RFC 9162, section 2.1.3.2).
async function inTree(entry, index, path, size, root) {
  let [node, at, last] = [await sha256(Uint8Array.of(0), entry), index, size - 1];
  const up = () => { [at, last] = [Math.floor(at / 2), Math.floor(last / 2)]; };
  if (!(at >= 0 && at <= last)) return false;
  for (const sibling of path) {
    if (last === 0) return false;
    if (at % 2 === 1 || at === last) {
      node = await sha256(Uint8Array.of(1), sibling, node);
      while (at !== 0 && at % 2 === 0) up();
    } else {
      node = await sha256(Uint8Array.of(1), node, sibling);
    }
    up();
  }
  return last === 0 && hex(node) === hex(root);
}

/// Computes the root of the Merkle tree over these leaves (RFC 9162, section 2.1.1).
async function treeRoot(leaves) {
  if (leaves.length === 1) return sha256(Uint8Array.of(0), leaves[0]);
  // The largest power of two below the length.
  const middle = 1 << (31 - Math.clz32(leaves.length - 1));
  return sha256(Uint8Array.of(1), await treeRoot(leaves.slice(0, middle)), await treeRoot(leaves.slice(middle)));
}

/// Splits a compact JSON array into its elements, byte for byte as stored.
function elementsOf(payload) {
  const elements = [""];
  let depth = 0;
  for (const token of payload.slice(1, -1).match(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},]|[^"[\]{},]+/g) ?? []) {
    if (token === "," && depth === 0) {
      elements.push("");
      continue;
    }
    if (token === "[" || token === "{") depth += 1;
    if (token === "]" || token === "}") depth -= 1;
    elements[elements.length - 1] += token;
  }
  demand(payload === `[${elements.join(",")}]`, "the entry’s content is malformed");
  return elements;
}

function parse(receipt) {
  const [proof, text, lines, ...more] = receipt.split("\n\n");
  demand(lines !== undefined && !more.length, "this is no receipt");
  const [header, extra, index, ...path] = proof.split("\n");
  const shape = header === HEADER && extra?.startsWith("extra ") && /^index \d+$/.test(index);
  demand(shape, "this is no receipt");
  const [entry, shown, ...siblings] = new TextDecoder().decode(base64(extra.slice(6))).split("\n");
  demand(siblings.pop() === "", "this is no receipt");
  const signatures = lines.trimEnd().split("\n").map((line) => {
    const [, name, bytes] = line.split(" ");
    return { name, bytes: base64(bytes) };
  });
  return {
    entry,
    shown,
    siblings,
    index: Number(index.slice(6)),
    path: path.map(base64),
    note: { text: `${text}\n`, lines, signatures },
  };
}

/// Verifies one or more receipts. Returns the entries, the payloads that the receipts disclose, and
/// who has signed the log that contains them. Throws a descriptive error if verification fails.
export async function check(text, policy) {
  const entries = [];
  let [last, by] = [null, null];
  for (const one of text.split(new RegExp(`^(?=${HEADER}$)`, "m"))) {
    const { entry, shown, siblings, index, path, note } = parse(one);
    // The receipts in one file usually share a checkpoint.
    if (last?.text !== note.text || last.lines !== note.lines) [last, by] = [note, await signers(note, policy)];
    const [, size, root, ...more] = note.text.split("\n");
    demand(more.length === 1, "the checkpoint has more lines than it should");
    demand(await inTree(entry, index, path, Number(size), base64(root)), `entry ${index + 1} is not in the log that was signed`);
    const fields = JSON.parse(entry);
    demand(fields.position === index + 1, `entry ${index + 1} has another position`);
    // Without siblings, the receipt discloses the whole payload, and otherwise one element of it.
    let node = await treeRoot(siblings.length ? [shown] : elementsOf(shown));
    for (const line of siblings) {
      const [side, hash] = line.split(" ");
      const children = side === "left" ? [base64(hash), node] : [node, base64(hash)];
      node = await sha256(Uint8Array.of(1), ...children);
    }
    demand(fields.payload_root === hex(node), `the content of entry ${index + 1} was altered`);
    entries.push({ ...fields, content: JSON.parse(shown), size: Number(size), ...by });
  }
  return entries;
}
