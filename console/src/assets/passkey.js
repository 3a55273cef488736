// Adapts the browser's WebAuthn API to the formats that the server expects. Private keys never
// leave the authenticator.
// List each API field that this script names in `../script_fields.rs`.

const hex = (bytes) =>
  Array.from(new Uint8Array(bytes), (byte) => byte.toString(16).padStart(2, "0")).join("");

const bytes = (text) =>
  new Uint8Array((text.match(/../g) ?? []).map((pair) => Number.parseInt(pair, 16)));

export function explain(error) {
  switch (error?.name) {
    case "NotAllowedError":
      return "The passkey was not used: it took too long, it was dismissed, or this device has none for this site.";
    case "InvalidStateError":
      return "This device has a passkey for this already.";
    case "SecurityError":
      return "This page's address is not one that passkeys work for.";
    default:
      return error?.message ?? String(error);
  }
}

const told = (credential, response) => {
  const { id, rawId, type, clientExtensionResults: extensions } = credential;
  return { id, rawId, type, extensions, response };
};

/// Creates a sign-in passkey, using the server's options.
export async function make(options) {
  const publicKey = PublicKeyCredential.parseCreationOptionsFromJSON(options.publicKey);
  const made = (await navigator.credentials.create({ publicKey })).toJSON();
  const { attestationObject, clientDataJSON } = made.response;
  return told(made, { attestationObject, clientDataJSON });
}

/// Signs in with a passkey, using the server's options.
export async function prove(options) {
  const publicKey = PublicKeyCredential.parseRequestOptionsFromJSON(options.publicKey);
  const got = (await navigator.credentials.get({ publicKey })).toJSON();
  const { authenticatorData, clientDataJSON, signature, userHandle } = got.response;
  return told(got, { authenticatorData, clientDataJSON, signature, userHandle });
}

/// Compliance officers can have keys for both servers, and each key is valid at only one origin.
const forThisOrigin = (keys) => keys.filter((key) => key.origin === location.origin);

/// Signs a challenge with one of `allKeys`, and returns that key and the evidence that the log
/// stores. Each key has `key`, `credential` (both hex), `rp_id` and `origin`.
export async function word(challenge, allKeys) {
  const keys = forThisOrigin(allKeys);
  if (!keys.length) throw new Error("You have no approval passkey for this site.");
  const got = await navigator.credentials.get({
    publicKey: {
      challenge,
      rpId: keys[0].rp_id,
      allowCredentials: keys.map((key) => ({ type: "public-key", id: bytes(key.credential) })),
      userVerification: "required",
      timeout: 300000,
    },
  });
  const used = keys.find((key) => key.credential === hex(got.rawId));
  if (!used) throw new Error("The device responded with a passkey that was not requested.");
  const { authenticatorData, clientDataJSON, signature } = got.response;
  const assertion = {
    authenticator_data: hex(authenticatorData),
    client_data: hex(clientDataJSON),
    signature: hex(signature),
  };
  return { key: used.key, evidence: { assertion } };
}

/// Creates an approval passkey, in the form used by the governance configuration. It isn't for
/// signing in, and has its own user ID so that it doesn't overwrite the sign-in passkey on the
/// device.
export async function makeApprovalKey(name, existing) {
  const made = await navigator.credentials.create({
    publicKey: {
      challenge: crypto.getRandomValues(new Uint8Array(32)),
      rp: { id: location.hostname, name: "Strongroom" },
      user: { id: crypto.getRandomValues(new Uint8Array(32)), name, displayName: name },
      pubKeyCredParams: [{ type: "public-key", alg: -7 }],
      authenticatorSelection: { residentKey: "discouraged", userVerification: "required" },
      excludeCredentials: forThisOrigin(existing).map((key) => ({ type: "public-key", id: bytes(key.credential) })),
      attestation: "none",
      timeout: 300000,
    },
  });
  if (made.response.getPublicKeyAlgorithm() !== -7) throw new Error("The device made no P-256 key: use another one.");
  // The last 64 bytes of a P-256 SubjectPublicKeyInfo (RFC 5480) are x and y. The compressed form
  // (SEC 1 §2.3.3) keeps x and the parity of y.
  const point = new Uint8Array(made.response.getPublicKey()).slice(-64);
  return {
    webauthn: {
      key: `0${2 + (point[63] & 1)}${hex(point.slice(0, 32))}`,
      credential: hex(made.rawId),
      rp_id: location.hostname,
      origin: location.origin,
    },
  };
}

/// Creates the invitations to the custody server, the compliance server and a mirror, and the one
/// hash that the governance configuration holds for all. `common/credentials/src/secret_id.rs` parses
/// them.
export async function makeInvitation() {
  const utf8 = (text) => new TextEncoder().encode(text);
  const sha256 = async (data) => hex(await crypto.subtle.digest("SHA-256", data));
  const secrets = Array.from({ length: 3 }, () => hex(crypto.getRandomValues(new Uint8Array(32))));
  const hashes = await Promise.all(secrets.map((secret) => sha256(utf8(secret))));
  const hash = await sha256(new Uint8Array([...utf8("strongroom/invitation/v1\0"), ...bytes(hashes.join(""))]));
  const [custody, compliance, mirror] = secrets.map((secret, own) => secret + hashes.toSpliced(own, 1).join(""));
  return { custody, compliance, mirror, hash };
}
