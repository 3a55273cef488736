// Requests to the server. They are always same-origin, and every state-changing request in a
// session carries its CSRF token.
// List each API field that this script names in `../script_fields.rs`.

/// A request that the server refused, with its problem details (RFC 9457).
export class Refused extends Error {
  constructor(status, body) {
    // A mirror's outage can quote the custody server, which must not be able to instruct approvers.
    const isOutage = ["mirror_stale", "mirror_halted"].includes(body?.code);
    super(isOutage ? `${body.title}. Tell its operator.` : (body?.detail ?? `The server responded with ${status}.`));
    this.status = status;
    this.code = body?.code ?? "";
    this.type = body?.type ?? "";
  }
}

/// Parses JSON, or returns null, as for a proxy's error page. The status code is then enough.
function parsed(text) {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

async function send(method, path, body, headers = {}) {
  const response = await fetch(path, {
    method,
    headers: body === undefined ? headers : { ...headers, "Content-Type": "application/json" },
    body: body === undefined ? undefined : JSON.stringify(body),
    credentials: "same-origin",
    cache: "no-store",
    redirect: "error",
  });
  const said = parsed(await response.text());
  if (!response.ok) throw new Refused(response.status, said);
  return said;
}

/// Sends an unauthenticated POST request.
export const ask = (path, body) => send("POST", path, body);

/// Fetches the session and its CSRF token.
export const session = () => send("GET", "/api/v1/session");

/// Fetches the signed-in user and their permissions.
export const me = () => send("GET", "/api/v1/me");

/// Sends a request with the session's CSRF token.
export async function act(method, path, body, headers = {}) {
  const { csrf } = await session();
  return send(method, path, body, { ...headers, "X-CSRF-Token": csrf });
}

/// Sends a request that appends to the log. The idempotency key makes a retry harmless.
export const record = (path, body, key) => act("POST", path, body, { "Idempotency-Key": key });

async function get(path, kind) {
  const response = await fetch(path, { headers: { Accept: kind }, credentials: "same-origin", cache: "no-store", redirect: "error" });
  const text = await response.text();
  if (!response.ok) throw new Refused(response.status, parsed(text));
  return { text, next: /<([^>]+)>; rel="next"/.exec(response.headers.get("Link") ?? "")?.[1] };
}

/// Fetches plain text, such as receipts and the witness policy.
export const plain = async (path) => (await get(path, "text/plain")).text;

/// Fetches all pages of a projection, as the parts of one CSV file.
export async function csv(path) {
  const parts = [];
  for (let page = { next: path }; page.next; ) {
    page = await get(page.next, "text/csv");
    // Each page repeats the header row.
    parts.push(parts.length ? page.text.slice(page.text.indexOf("\n") + 1) : page.text);
  }
  return parts;
}
