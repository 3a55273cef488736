// What the sandbox's pages share: the header, the API token, and requests. Without a token, the
// sandbox treats a caller as a read-only guest.
// List each API field that this script names in `../guest.rs`.

const PAGES = { "/sandbox": "Sandbox", "/sandbox/rest": "REST explorer", "/sandbox/graphql": "GraphQL explorer", "/": "Console" };
const STORAGE_KEY = "strongroom-sandbox-token";
const TOKEN_HELP = "Open the link that the sandbox printed, or paste TOKEN from .strongroom/sandbox.env into the field at the top.";

export const $ = (id) => document.getElementById(id);
export const pretty = (value) => JSON.stringify(value, null, 2);
export const token = () => $("token").value.trim();

/** Creates an element. Strings among the children become text, never markup. */
export function element(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children);
  return node;
}

/** Replaces the content of an element. `tone` is "good", "bad" or empty. */
export function show(id, tone, ...children) {
  $(id).className = tone;
  $(id).replaceChildren(...children);
}

/** Shows an error below the header. */
export const report = (error) => show("notice", "", error.message);

/** Runs `action` when a form is submitted, unless it is still running. Errors go to `outputId`. */
export function onSubmit(formId, outputId, action) {
  const button = $(formId).querySelector("button");
  $(formId).onsubmit = async (event) => {
    event.preventDefault();
    if (button.ariaDisabled) return;
    // Unlike `disabled`, this keeps the keyboard focus.
    button.ariaDisabled = "true";
    show(outputId, "");
    await action().catch((error) => show(outputId, "bad", error.message));
    button.ariaDisabled = null;
  };
  $(formId).onkeydown = (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) $(formId).requestSubmit();
  };
}

/** Throws an error that says where to find the token, if there is none. */
export function requireToken() {
  if (!token()) throw new Error(`This needs the API token. ${TOKEN_HELP}`);
}

/** Sends a request. If the token is stale, drops it, and repeats a read as the guest. */
export async function send(path, options = {}) {
  const { method = "GET", body, isRead = method === "GET" } = options;
  if (!isRead) requireToken();
  const sent = token();
  const headers = new Headers(options.headers);
  if (sent) headers.set("Authorization", `Bearer ${sent}`);
  if (body) headers.set("Content-Type", "application/json");
  // With its cookie, the request would run as the user who is signed in to the console.
  const response = await fetch(path, { method, headers, body, credentials: "omit" }).catch(() => {
    throw new Error("The sandbox doesn’t respond. Check that it is still running.");
  });
  if (response.status !== 401 || !sent) return response;
  if (token() === sent) setToken("", `The API token was invalid and has been removed: each start of the sandbox creates a new one. ${TOKEN_HELP}`);
  return send(path, options);
}

/** Returns the JSON response to a GET, or with `body` to a POST. Throws if it is an error. */
export async function call(path, body) {
  const response = await send(path, body && { method: "POST", body: JSON.stringify(body) });
  const json = await response.json();
  if (!response.ok) throw new Error(`The request failed: ${json.detail}`);
  return json;
}

/** Returns the first 500 objects of a collection such as `wallets`. */
const list = async (collection) => (await call(`/api/v1/${collection}?limit=500`)).data;

export const displayName = (object) => object.label ?? object.external_id ?? object.id;

/** Returns the active wallets' deposit addresses with their client and wallet, house accounts last. */
export async function depositAddresses() {
  const [addresses, clients, wallets] = await Promise.all(["addresses", "clients", "wallets"].map(list));
  const find = (objects, id) => objects.find((object) => object.id === id);
  return addresses
    .map((row) => ({ ...row, client: find(clients, row.client_id), wallet: find(wallets, row.wallet_id) }))
    .filter(({ branch, client, wallet }) => branch === "deposit" && client && wallet?.state === "active")
    .sort((a, b) => (a.client.kind === "house") - (b.client.kind === "house"));
}

function setToken(value, notice = "") {
  $("token").value = value;
  $("notice").textContent = notice;
  localStorage.setItem(STORAGE_KEY, value);
}

function takeTokenFromLink() {
  const linked = new URLSearchParams(location.hash.slice(1)).get("token");
  if (!linked) return;
  setToken(linked);
  history.replaceState(null, "", location.pathname + location.search);
}

function addHeader() {
  const link = ([href, name]) => element("a", { href, ariaCurrent: href === location.pathname ? "page" : null }, name);
  const field = element("input", { id: "token", type: "password", autocomplete: "off", placeholder: "None: read-only guest", title: TOKEN_HELP });
  field.value = localStorage.getItem(STORAGE_KEY) ?? "";
  field.oninput = () => setToken(field.value);
  document.body.prepend(element("header", {},
    element("p", { className: "banner" }, element("b", {}, "Test deployment."), " It runs on local chains. Never send real funds to its addresses."),
    element("div", { className: "bar" },
      element("b", { className: "brand" }, element("img", { src: "/sandbox/icon.svg", alt: "", width: 28, height: 28 }), "Strongroom"),
      element("nav", { ariaLabel: "Main" }, ...Object.entries(PAGES).map(link)),
      element("label", {}, "API token", field)),
    element("p", { id: "notice", role: "alert" })));
}

addHeader();
takeTokenFromLink();
addEventListener("hashchange", takeTokenFromLink);
