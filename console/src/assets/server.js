// Requests to the server. Never to another one, and never without the session's CSRF token where
// something changes.

/// What the server refused, in its own words (RFC 9457).
export class Refused extends Error {
  constructor(status, body) {
    super(body?.detail ?? `The server responded with ${status}.`);
    this.status = status;
    this.code = body?.code ?? "";
    this.type = body?.type ?? "";
  }
}

/// Null if the text isn't JSON, such as a response of a proxy. Then its status says enough.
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

/// Before there is a session.
export const ask = (path, body) => send("POST", path, body);

/// The session, and the token that its requests need.
export const session = () => send("GET", "/api/v1/session");

/// Who is signed in, and what they may do.
export const me = () => send("GET", "/api/v1/me");

/// With the session.
export async function act(method, path, body, headers = {}) {
  const { csrf } = await session();
  return send(method, path, body, { ...headers, "X-CSRF-Token": csrf });
}

/// What is kept in the log. `key` makes a repeat of the same press harmless.
export const record = (path, body, key) => act("POST", path, body, { "Idempotency-Key": key });

async function get(path, kind) {
  const response = await fetch(path, { headers: { Accept: kind }, credentials: "same-origin", cache: "no-store", redirect: "error" });
  const text = await response.text();
  if (!response.ok) throw new Refused(response.status, parsed(text));
  return { text, next: /<([^>]+)>; rel="next"/.exec(response.headers.get("Link") ?? "")?.[1] };
}

/// Receipts, and the policy for them.
export const plain = async (path) => (await get(path, "text/plain")).text;

/// All pages of a projection as parts of one CSV file.
export async function csv(path) {
  const parts = [];
  for (let page = { next: path }; page.next; ) {
    page = await get(page.next, "text/csv");
    // Each page begins with the names of the columns.
    parts.push(parts.length ? page.text.slice(page.text.indexOf("\n") + 1) : page.text);
  }
  return parts;
}
