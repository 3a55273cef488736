// The behavior of forms, buttons and lists on all pages. It signs only the text that the page
// shows, and makes no decisions.
// List each API field that this script names in `../script_fields.rs`.

import { explain, make, makeApprovalKey, makeInvitation, prove, word } from "./passkey.js";
import { keepUpToDate } from "./live.js";
import { check } from "./receipt.js";
import { Refused, act, ask, csv, me, plain, record } from "./server.js";
import { checked, checkedBulk } from "./approval-message.js";

const $ = (selector) => document.querySelector(selector);
const $$ = (selector) => Array.from(document.querySelectorAll(selector));

const result = $("#result");

/// Shows a status message next to the last submitted form. Screen readers announce it. The API writes
/// code between backticks.
function say(text, kind = "") {
  result.className = kind;
  const asCode = (textContent) => Object.assign(document.createElement("code"), { textContent });
  result.replaceChildren(...text.split(/`([^`]+)`/).map((part, index) => (index % 2 ? asCode(part) : part)));
  if (!result.checkVisibility()) $("main").append(result);
  if (text) result.scrollIntoView({ block: "nearest" });
  return result;
}

/// Shows an error. The form keeps its input, and resubmitting reuses the idempotency key.
function complain(error) {
  const cause = { unauthenticated: "You are signed out", sso_required: "This needs your own single sign-on" }[error.code];
  if (!cause) {
    say(explain(error), "bad");
    return;
  }
  const link = Object.assign(document.createElement("a"), { href: "/sign-in", target: "_blank", textContent: "Sign in in another tab" });
  say(`${cause}, so nothing was done. `, "bad").append(link, ", then try again here.");
}

/// Runs `work` instead of submitting the event's form. Further submissions are ignored until it
/// finishes.
async function submit(event, words, work) {
  const form = event.target;
  event.preventDefault();
  if (form.ariaBusy === "true") return;
  form.ariaBusy = "true";
  if (form.popover) form.append(result);
  else form.after(result);
  say(words);
  try {
    await work(Object.fromEntries(new FormData(form, event.submitter)));
  } catch (error) {
    complain(error);
  } finally {
    form.ariaBusy = null;
  }
}

const on = (form, words, work) => form?.addEventListener("submit", (event) => submit(event, words, work));

/// Handles clicks on all elements that match, including those that a live update adds later.
function onClick(selector, handle) {
  document.addEventListener("click", (event) => {
    const element = event.target.closest(selector);
    if (element) handle(element, event);
  });
}

async function stepUp() {
  const { ceremony, passkey } = await act("POST", "/api/v1/session/step-up");
  say("Show that it is you: waiting for your passkey …");
  await act("POST", "/api/v1/session/step-up/finish", { ceremony, credential: await prove(passkey) });
}

/// Runs `work`. If the server requires a step-up, performs one and runs `work` again.
async function surely(work) {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof Refused) || error.type !== "/problems/step-up-needed") throw error;
  }
  await stepUp();
  return work();
}

/// Sends the user to the identity provider, which redirects back to this page. Only this tab can
/// finish the sign-in, because only its storage has the ceremony.
function singleSignOn() {
  const form = $("#sso");
  if (!form) return;
  const query = new URLSearchParams(location.search);
  let isReturning = query.has("state");
  const begun = (isReturning && JSON.parse(sessionStorage.getItem("sso"))) || {};
  if (begun.start) $("#start").href = begun.start;
  on(form, "Signing in …", async () => {
    if (!isReturning) {
      const { ceremony, url } = await ask("/api/v1/sign-in/sso");
      sessionStorage.setItem("sso", JSON.stringify({ ceremony, start: $("#start").href }));
      location.assign(url);
      return;
    }
    isReturning = false;
    sessionStorage.removeItem("sso");
    history.replaceState(null, "", location.pathname);
    // The provider's error text is never shown, because anyone can put it into a link.
    await ask("/api/v1/sign-in/sso/finish", { ceremony: begun.ceremony ?? "", state: query.get("state"), code: query.get("code") });
    location.replace($("#start").href);
  });
  if (isReturning) form.requestSubmit();
}

function signIn() {
  if (!$("form#recovery")) return;
  // The page that the user wanted. It must be a local path: `//` and `/\` would redirect to another
  // site.
  const [, to] = /^\?to=(\/(?![/\\]).*)$/.exec(location.search) ?? [];
  if (to) $("#start").href = location.origin + to + location.hash;
  const go = () => location.assign($("#start").href);
  on($("#passkey"), "Waiting for your passkey …", async ({ name }) => {
    const { ceremony, passkey } = await ask("/api/v1/sign-in/passkey", { name });
    const credential = await prove(passkey);
    await ask("/api/v1/sign-in/passkey/finish", { ceremony, credential });
    go();
  });
  // A recovery code works only once, but the user may need several attempts with their device.
  let recovered;
  on($("form#recovery"), "Waiting for your device …", async (typed) => {
    recovered ??= await ask("/api/v1/sign-in/recovery-code", typed);
    await addPasskey();
    go();
  });
  singleSignOn();
}

/// The other sites at which an invitation can enroll its user, by their name in its link.
const SITES = { mirror: "Enroll at the approval site, where you vote", compliance: "Enroll at the compliance console, where you review" };

/// Moves the invitation from the URL into the form, and lists its further steps. It is in the
/// fragment, which browsers don't send.
function invited() {
  const read = () => /^#([0-9a-f]{192})(?:&(.*))?$/.exec(location.hash);
  const [, secret, others] = read() ?? [];
  if (secret) {
    $("#invitation").value = secret;
    history.replaceState(null, "", location.pathname);
    $("#name").focus();
  }
  for (const [site, href] of new URLSearchParams(others)) {
    if (!SITES[site] || !/^https?:\/\/[^/]+\/enroll#[0-9a-f]{192}$/.test(href)) continue;
    const item = document.createElement("li");
    item.dataset.site = site;
    item.append(Object.assign(document.createElement("a"), { href, target: "_blank", rel: "noopener", textContent: SITES[site] }), ` (${new URL(href).host})`);
    $("#further ol").append(item);
    $("#further").hidden = false;
  }
  // The user opens another invitation in the same tab.
  addEventListener("hashchange", () => read() && location.reload());
}

function showCodes(codes) {
  $("#codes").replaceChildren(...codes.map((code) => Object.assign(document.createElement("li"), { textContent: code })));
  $("#recovery").hidden = false;
}

function enroll() {
  if (!$("#enroll")) return;
  invited();
  on($("#enroll"), "Waiting for your device …", async ({ invitation, name, way }) => {
    if (invitation !== undefined) await ask("/api/v1/sign-in/invitation", { invitation });
    if (way === "look") {
      location.assign($("#on").href);
      return;
    }
    const { ceremony, passkey } = await act("POST", "/api/v1/enrollment", { name });
    const credential = await make(passkey);
    const { recovery_codes: codes } = await act("POST", "/api/v1/enrollment/finish", { ceremony, credential });
    $("#enroll").hidden = true;
    showCodes(codes);
    // The addresses of other sections have no keys page.
    const start = $("#on").pathname;
    const votesHere = !$("#further [data-site=mirror]") && ["/", "/approvals"].includes(start) && (await me()).roles.includes("approver");
    if (votesHere || start === "/reviews") {
      Object.assign($("#on"), { href: "/passkey", textContent: "I have stored them. Continue to the last step: your key for approvals." });
    }
    say("You are enrolled.", "good");
    $("#on").focus();
  });
}

/// Replaces the prompt and its buttons with the page's content for after this vote.
function showVoted(vote) {
  for (const part of $$("[data-before-vote]")) part.remove();
  for (const part of $$(`[data-voted=""], [data-voted="${vote}"]`)) part.hidden = false;
  $(".head:has([data-voted])")?.after(result);
  $("[data-voted] .main")?.focus({ preventScroll: true });
}

function approval() {
  const facts = $$("[data-line]");
  for (const form of $$("form.vote")) {
    const key = crypto.randomUUID();
    // If the response is lost, a retry sends the same signature.
    let signed;
    on(form, "Waiting for your passkey …", async () => {
      const digest = await checked(form, facts);
      const { vote, proposal, keys } = form.dataset;
      signed ??= await word(digest, JSON.parse(keys));
      const said = await surely(() => record(`/api/v1/approvals/${proposal}`, { vote, ...signed }, key));
      for (const button of $$("form.vote button")) button.disabled = true;
      showVoted(vote);
      const done = vote === "approve" ? "You approved." : "You rejected it.";
      // The response has the request's current state, which can be later than the vote.
      const hasQuorum = ["approved", "completed", "failed", "vetoed"].includes(said.state);
      const then = hasQuorum ? " The quorum is reached." : said.state === "rejected" ? " It is rejected." : "";
      say(`${done}${then} It is recorded as of entry ${said.log_position} of the log.`, "good");
    });
  }
}

/// Approves the chosen proposals with one signature. Each change of selection produces a new form.
function bulkApproval() {
  // If the response is lost, a retry sends the same signature.
  const sent = new WeakMap();
  document.addEventListener("submit", (event) => {
    const form = event.target;
    if (!form.matches("#bulk-approval")) return;
    submit(event, "Waiting for your passkey …", async () => {
      const digest = await checkedBulk(form, $$("[data-line]"), $$("#choice :checked").map((box) => box.value));
      const { proposals, keys } = form.dataset;
      if (!sent.has(form)) sent.set(form, { key: crypto.randomUUID(), signed: await word(digest, JSON.parse(keys)) });
      const { key, signed } = sent.get(form);
      const { approved, quorums_reached: reached, left_out: leftOut } = await surely(() => record("/api/v1/approvals/bulk", { proposals: proposals.split(","), ...signed }, key));
      for (const control of $$("#choice input, #bulk-approval button")) control.disabled = true;
      const missing = leftOut.map(({ proposal, reason }) => ` Request ${proposal} is left out: ${reason.message}.`).join("");
      const back = Object.assign(document.createElement("a"), { href: "/approvals", textContent: "Back to the list" });
      say(`You approved ${approved.length}. The quorum is reached for ${reached.length}.${missing} `, missing ? "bad" : "good").append(back);
    });
  });
}

function passkey() {
  const form = $("#new-key");
  const once = crypto.randomUUID();
  let key;
  on(form, "Waiting for your device …", async ({ label }) => {
    const { user, existing, proposes, relays } = form.dataset;
    key ??= await makeApprovalKey(label, JSON.parse(existing));
    const change = { "add_key": { user, key } };
    $("#key").replaceChildren(...key.webauthn.key.match(/.{1,4}/g).map((four) => Object.assign(document.createElement("span"), { textContent: four })));
    $("#made").hidden = false;
    const proposal = { subject: { users: change } };
    if (relays) await surely(() => record("/api/v1/approval-passkeys", { user, ...key.webauthn }, once));
    else if (proposes) await surely(() => record("/api/v1/approvals", proposal, once));
    else $("#key-link").textContent = `${location.origin}/users/${user}?${new URLSearchParams({ key: JSON.stringify(key) })}`;
    say("The key is made. It approves nothing before a quorum has approved it.", "good");
  });
}

/// Stores the name of a proposed user. If the server refuses it, cancels the proposal, so that the
/// form can be resubmitted.
async function nameInvited(proposal, contact) {
  try {
    await surely(() => act("POST", `/api/v1/approvals/${proposal}/contact`, contact));
  } catch (error) {
    if (error instanceof Refused && error.status < 500) await record(`/api/v1/approvals/${proposal}/cancel`, undefined, crypto.randomUUID());
    throw error;
  }
}

/// Proposes a new user, or a new invitation for the form's `data-user`. The server gets only the
/// invitation's hash.
function inviting() {
  const form = $("#invite");
  // If the response is lost, a retry sends the same proposal.
  let attempt;
  form?.addEventListener("input", () => (attempt = undefined));
  on(form, "Sending …", async () => {
    attempt ??= { id: crypto.randomUUID(), key: crypto.randomUUID(), ...(await makeInvitation()) };
    const { id, key, hash: invitation, custody, compliance, mirror } = attempt;
    const { user } = form.dataset;
    const { name, email, roles, groups } = addFields({}, form);
    const change = user ? { invite: { user, invitation } } : { enroll: { id, roles, groups, approval_keys: [], invitation } };
    try {
      const { id: proposal } = await surely(() => record("/api/v1/approvals", { subject: { users: change } }, key));
      if (!user) await nameInvited(proposal, { name: name.trim(), email });
    } catch (error) {
      // The proposal was refused or canceled, so a retry needs a new one.
      if (error instanceof Refused && error.status < 500) attempt = undefined;
      throw error;
    }
    // The link has each site's secret, but the other sites get only their own.
    const has = (role) => roles?.includes(role) ?? form.dataset.roles.split(" ").includes(role);
    const { mirrorOrigin, complianceOrigin } = $("#invited").dataset;
    const others = new URLSearchParams();
    if (mirrorOrigin && has("approver")) others.set("mirror", `${mirrorOrigin}/enroll#${mirror}`);
    if (complianceOrigin && has("compliance")) others.set("compliance", `${complianceOrigin}/enroll#${compliance}`);
    $("#invitation-link").textContent = `${location.origin}/enroll#${custody}${others.size ? `&${others}` : ""}`;
    $("#compliance-invitation").textContent = compliance;
    $("#for-compliance").hidden = !has("compliance") || others.has("compliance");
    form.hidden = true;
    $("#invited").hidden = false;
    say("The invitation is proposed.", "good");
    $("#invited").focus();
  });
}

async function addPasskey() {
  const { ceremony, passkey } = await act("POST", "/api/v1/passkeys");
  await act("POST", "/api/v1/passkeys/finish", { ceremony, credential: await make(passkey) });
}

/// Sets up the forms for step-ups, sign-in passkeys and recovery codes.
function credentials() {
  on($("#step-up"), "Waiting for your passkey …", async () => {
    await stepUp();
    location.reload();
  });
  on($("#another-passkey"), "Waiting for your device …", async () => {
    await surely(addPasskey);
    say("You can sign in with this passkey now.", "good");
  });
  on($("#new-codes"), "Creating recovery codes …", async () => {
    const { recovery_codes: codes } = await surely(() => act("POST", "/api/v1/recovery-codes"));
    showCodes(codes);
    say("The old codes don’t work any more.", "good");
  });
}

/// Resolves the name in a field with a `datalist` to its ID. Other text is returned unchanged,
/// because it may be an ID.
function chosen(field) {
  const text = field.value.trim();
  // A label can imitate another item's ID or list entry. That must neither redirect nor prevent a
  // freeze.
  if (/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(text)) return text;
  const listed = [...field.list.options];
  const exact = listed.filter(({ value }) => value === text);
  const options = exact.length ? exact : listed.filter(({ dataset }) => dataset.name === text);
  if (options.length > 1) throw new Error(`Several are called ${text}. Choose one from the list, or enter its ID.`);
  return options[0]?.dataset.id ?? text;
}

/// Converts an amount to base units: `1.5` with 8 decimals becomes `150000000`. Never rounds, and
/// rejects commas, whose meaning depends on the locale.
function baseUnits(text, decimals) {
  const [, whole, fraction = ""] = /^(\d+)(?:\.(\d+))?$/.exec(text.trim()) ?? [];
  if (!whole || fraction.length > decimals) throw new Error(`Write the amount like 1250.5, with at most ${decimals} decimals.`);
  return String(BigInt(whole + fraction.padEnd(decimals, "0")));
}

function fieldValue(field) {
  if ("json" in field.dataset) return JSON.parse(field.value);
  if ("list" in field.dataset) return field.value.split(",").map((item) => item.trim()).filter(Boolean);
  if ("decimals" in field.dataset) return baseUnits(field.value, Number(field.dataset.decimals));
  return field.list ? chosen(field) : field.value;
}

/// Adds a form's fields to `body`. The name `a.b` is `b` in the object `a`, and `a[]` is an item of
/// the list `a`.
function addFields(body, form, submitter) {
  for (const field of form.elements) {
    if (!field.name || field.matches(":disabled")) continue;
    const path = field.name.replace("[]", "").split(".");
    const name = path.pop();
    const parent = () => path.reduce((object, step) => (object[step] ??= {}), body);
    const isList = field.name.endsWith("[]");
    // A list of optional checkboxes is left out unless one is checked.
    if (isList && !field.matches("[type=checkbox][data-optional]")) parent()[name] ??= [];
    const isUnchosen = field.matches("[type=radio], [type=checkbox]") ? !field.checked : field.matches("button") && field !== submitter;
    if (isUnchosen || ("optional" in field.dataset && !field.value.trim())) continue;
    if (isList) (parent()[name] ??= []).push(fieldValue(field));
    else parent()[name] = fieldValue(field);
  }
  return body;
}

/// Replaces each `{name}` in a path with that value, and removes it from `values`.
function fill(path, values) {
  return path.replace(/\{(\w+)\}/g, (_, name) => {
    const value = encodeURIComponent(values[name]);
    delete values[name];
    return value;
  });
}

/// Shows a secret that the server returns only once. The page reloads when its dialog closes.
function showSecret(form, title, secret) {
  form.querySelector("[type=submit]").hidden = true;
  const code = Object.assign(document.createElement("code"), { id: "secret", textContent: secret });
  const copy = Object.assign(document.createElement("button"), { type: "button", className: "copy", textContent: "Copy" });
  say(`${title} is shown only now: `, "good").append(code, " ", copy);
  form.closest("dialog").addEventListener("close", () => location.reload());
}

/// Converts a signer's enrollment file, or an air-gapped signer's bare enrollment, to a proposal.
function signerEnrollment(file) {
  const { signer: id, name: label, identity_key, witness_key, simulated_air_gap, running } = (file?.signer?.signer ? file.signer : file) ?? {};
  if (!id || !label || !identity_key) throw new Error("This isn’t a signer’s enrollment file, so nothing was sent. Choose the file that the command wrote.");
  return { enroll: { id, label, identity_key, witness_key, simulated_air_gap, running } };
}

/// Parses the JSON file that the user has chosen. The parser's error could quote the file, which may
/// be a secret that was chosen by mistake.
async function uploaded(field) {
  let file;
  try {
    file = JSON.parse(await field.files[0].text());
  } catch {
    throw new Error("This isn’t a JSON file, so nothing was sent. Choose the file that the command wrote.");
  }
  return field.dataset.upload === "enrollment" ? signerEnrollment(file) : file;
}

/// Submits forms to the API, directly or as proposals. `docs/internals/add-a-page.md` describes their
/// attributes.
function sending() {
  // A form keeps its idempotency key until the user edits it, so a retry after an error can't take
  // effect twice.
  const keys = new WeakMap();
  document.addEventListener("input", ({ target }) => keys.delete(target.form));
  document.addEventListener("submit", (event) => {
    const form = event.target;
    if (!form.matches("[data-path], [data-kind]")) return;
    submit(event, "Sending …", async () => {
      const { kind, question, path, method = "POST", body, key, next, done, names, secret } = form.dataset;
      if (!keys.has(form)) keys.set(form, key ?? crypto.randomUUID());
      const upload = form.querySelector("[data-upload]");
      const fields = addFields(upload ? await uploaded(upload) : JSON.parse(question ?? body ?? "{}"), form, event.submitter);
      const route = kind ? "/api/v1/approvals" : fill(path, fields);
      const request = kind ? { subject: { [kind]: fields } } : fields;
      const headers = { "Idempotency-Key": keys.get(form) };
      const response = await surely(() => act(method, route, method === "DELETE" ? undefined : request, headers));
      if (names) await nameInvited(response.id, { name: document.getElementById(names).value.trim() });
      if (secret) {
        showSecret(form, secret, response.secret);
        return;
      }
      if (done) {
        for (const button of form.querySelectorAll("button:not([type=button])")) button.disabled = !("repeatable" in form.dataset);
        say(done, "good");
        return;
      }
      const page = next ?? (kind ? "/approvals/{id}" : response?.to);
      const url = new URL(page ? fill(page, response) : location.pathname + location.search, location);
      // With a fragment in the address bar, going to the same page would only scroll.
      if (url.pathname + url.search === location.pathname + location.search && !url.hash) {
        history.replaceState(null, "", url);
        location.reload();
      } else location.assign(url);
    });
  });
}

/// Collects the QR codes that a handheld scanner types, and submits them once they are complete.
function scanning() {
  const form = $("#responses");
  const codes = () => [...new Set(form.elements.codes.value.split(/\s+/).filter(Boolean))];
  on(form, "Recording …", async () => {
    const { offline_session } = await surely(() => record("/api/v1/offline-sessions", { codes: codes() }, crypto.randomUUID()));
    form.reset();
    say(`Offline session ${offline_session} is recorded. Press Enter at the signer’s host.`, "good");
  });
  form?.addEventListener("input", () => {
    // Each code carries the minimum number of parts: `UR:X-STRONGROOM/3-12/…`.
    const parts = /\/\d+-(\d+)\//.exec(codes().at(-1))?.[1];
    if (form.elements.codes.value.endsWith("\n") && codes().length >= Number(parts)) form.requestSubmit();
  });
}

/// Reloads a wall display (`?wall`) every 30 seconds. If the server is down, shows a warning and
/// keeps trying.
function wall() {
  if (!new URLSearchParams(location.search).has("wall")) return;
  setInterval(async () => {
    const response = await fetch("/healthz", { cache: "no-store" }).catch(() => null);
    if (response?.ok) location.reload();
    else say("The server doesn’t respond, so this page is outdated.", "bad");
  }, 30000);
}

/// Shows a notice when the log has newer entries, on a page that doesn't update itself.
function newer() {
  const place = $(".foot [data-entry]");
  if (!place || $("main[data-updates]")) return;
  const look = async () => {
    if (document.hidden || place.textContent) return;
    // Omit the session cookie, because polling would keep the session alive.
    const response = await fetch("/checkpoint", { credentials: "omit", cache: "no-store" }).catch(() => null);
    // The second line of a checkpoint is the log's size.
    const size = response?.ok ? Number((await response.text()).split("\n")[1]) : 0;
    const more = size - Number(place.dataset.entry);
    if (!(more > 0) || place.textContent) return;
    const show = Object.assign(document.createElement("a"), { href: location.pathname + location.search, textContent: "Show" });
    place.append(more === 1 ? "1 new log entry. " : `${more} new log entries. `, show);
  };
  document.addEventListener("visibilitychange", look);
  setInterval(look, 30000);
}

/// Resolves a field to the ID and name of exactly one client or wallet. Its list has only the
/// newest, so other text is looked up on the server. An ID needs no projections, which may lag in
/// an emergency.
async function freezable(field) {
  const text = chosen(field);
  if (/^[0-9a-f-]{36}$/i.test(text)) return { id: text, name: field.value };
  if (!text) throw new Error(`Type the ${field.name}’s name. Nothing is frozen yet.`);
  const { data: items } = await act("GET", `/api/v1/${field.name}s?${new URLSearchParams({ q: text, limit: 2 })}`);
  if (items.length !== 1) throw new Error(`${items.length ? "More than one" : "No"} ${field.name} has “${text}” in its name. Nothing is frozen yet.`);
  return { id: items[0].id, name: items[0].label ?? text };
}

/// Sets up the freeze dialog. A button's data attributes preselect the scope:
/// `data-what="wallet" data-wallet="…"`.
function freezing() {
  const dialog = $("#freeze");
  if (!dialog) return;
  const [form, press] = [dialog.querySelector("form"), dialog.querySelector("[type=submit]")];
  let key;
  const renew = () => {
    key = crypto.randomUUID();
  };
  onClick("[data-open=freeze]", (button) => {
    const { what = "everything", wallet = "", client = "" } = button.dataset;
    form.elements.what.value = what;
    for (const [name, id] of Object.entries({ wallet, client })) {
      const field = form.elements[name];
      field.value = [...field.list.options].find((option) => option.dataset.id === id)?.value ?? id;
    }
    press.hidden = false;
    renew();
    dialog.showModal();
    say("");
  });
  form.addEventListener("input", renew);
  on(form, "Freezing …", async ({ what, reason }) => {
    const target = what === "everything" ? null : await freezable(form.elements[what]);
    const scope = target ? { [what]: target.id } : what;
    const { covers, position } = await surely(() => record("/api/v1/freezes", { scope, reason }, key));
    press.hidden = true;
    say(`Frozen: ${target ? `${what} ${target.name}` : covers}. Log entry ${position}.`, "good");
  });
}

/// Sets up the other dialogs: a button with `data-dialog="id"` opens one, and so does a link to `#id`.
function dialogs() {
  const open = (id) => {
    const dialog = document.getElementById(id);
    if (!dialog?.matches("main dialog")) return false;
    dialog.showModal();
    say("");
    return true;
  };
  const openLinked = () => {
    const id = location.hash.slice(1);
    // A link can carry a policy draft, whose page the user must see first.
    if (!id || document.getElementById(id)?.matches("[data-unlinked]")) return;
    // Otherwise the page wouldn't reload after the form is sent, because only its fragment changes.
    if (open(id)) history.replaceState(null, "", location.pathname + location.search);
  };
  onClick("[data-dialog]", (button) => open(button.dataset.dialog));
  onClick("dialog [data-close]", (button) => button.closest("dialog").close());
  addEventListener("hashchange", openLinked);
  openLinked();
}

/// Creates a list item styled as a state.
const line = (tone, words) => Object.assign(document.createElement("li"), { className: `state ${tone}`, textContent: words });

/// Describes what the verified receipts prove.
function proven(entries) {
  const [{ position, size, witnesses, unverified, enough }] = entries;
  const names = witnesses.map((name) => name.replace(/^strongroom\/.*\/signer\/.*(?=.{8}$)/, "signer …")).join(", ");
  const who = `${witnesses.length} witness${witnesses.length === 1 ? "" : "es"}`;
  return [
    line("paid", entries.length === 1 ? `Entry ${position} is in the log, and was not altered.` : `${entries.length} entries are in the log, and were not altered.`),
    enough
      ? line("paid", `${who} signed the log when it had ${size} entries: ${names}`)
      : line("held", `Only ${who} could be verified here, which is not enough. ${unverified.length} more signed with ML-DSA-44.`),
    Object.assign(document.createElement("li"), { className: "soft", textContent: "To check the post-quantum signature (ML-DSA-44) too, use the command below. Browsers don’t support it yet." }),
  ];
}

/// Verifies the receipts of the page, or those in a file that the user has chosen.
function verifying() {
  const form = $("form[data-receipts]");
  on(form, "Verifying …", async ({ receipts, policy }) => {
    $(".checks").replaceChildren();
    const [own, keys] = [receipts, policy].map((file) => (file?.size ? file.text() : null));
    const texts = await Promise.all([own ?? plain(form.dataset.receipts), keys ?? plain("/api/v1/log/policy")]);
    let entries;
    try {
      entries = await check(...texts);
    } catch (error) {
      const why = error.name === "NotSupportedError" ? "this browser can’t verify Ed25519 signatures" : error.message;
      throw new Error(`Nothing is proven: ${why}.`);
    }
    $(".checks").replaceChildren(...proven(entries));
    const shown = entries.flatMap(({ position, time, content }) => {
      const [title, text] = [document.createElement("h3"), document.createElement("pre")];
      title.textContent = `Entry ${position}, ${time}`;
      text.textContent = JSON.stringify(content, null, 2);
      text.tabIndex = 0;
      return [title, text];
    });
    $("#entries")?.replaceChildren(...shown);
    say("");
  });
}

// A click anywhere in a list row follows the row's link, unless the user is selecting text.
document.addEventListener("click", (event) => {
  const link = event.target.closest(".list tbody tr")?.querySelector("th a");
  if (!link || event.target.closest("a, button, input, select, label, summary") || String(getSelection())) return;
  link.dispatchEvent(new MouseEvent("click", event));
});

// Copies the button's `data-copy`, or else the text of the preceding element.
document.addEventListener("click", async ({ target }) => {
  if (!target.matches(".copy")) return;
  try {
    await navigator.clipboard.writeText(target.dataset.copy ?? target.previousElementSibling.textContent);
    target.textContent = "Copied";
    setTimeout(() => (target.textContent = "Copy"), 1500);
  } catch {
    // Otherwise the user would paste the clipboard's old content, perhaps a different address.
    target.textContent = "Not copied";
  }
});

// Pages show times in UTC. The tooltip adds the local time.
document.addEventListener("mouseover", ({ target }) => {
  if (!target.matches("time[title]") || target.title.includes("\n")) return;
  target.title += `\n${new Date(target.dateTime).toLocaleString([], { dateStyle: "medium", timeStyle: "long" })}`;
});

// "/" focuses the search field.
document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.closest("input, textarea, select") || !$("[type=search]")) return;
  event.preventDefault();
  $("[type=search]").focus();
});

// As the user fills in a live form, the server's preview replaces the element that the form names.
// Without JavaScript, a button does this.
for (const form of $$("form[data-live]")) {
  const query = () => `?${new URLSearchParams(new FormData(form))}`;
  let last = query(), timer;
  const renew = async () => {
    const sent = query();
    const text = await fetch(sent).then((response) => response.text(), () => "");
    // Discard a response that is about outdated values.
    if (sent !== query()) return;
    const shown = document.getElementById(form.dataset.live);
    const page = new DOMParser().parseFromString(text, "text/html");
    const fresh = page.getElementById(form.dataset.live);
    if (!fresh) {
      shown.replaceChildren("The server didn’t respond. Load the page again.");
      return;
    }
    shown.replaceWith(fresh);
    // Fields stay in place, so that the user doesn't lose the focus or what they are typing.
    for (const field of form.querySelectorAll("input[id]")) field.ariaInvalid = page.getElementById(field.id)?.ariaInvalid ?? null;
    for (const part of form.querySelectorAll("[data-follows]")) {
      const freshPart = page.getElementById(part.id);
      if (part.isEqualNode(freshPart)) continue;
      // A part that contains fields names what they depend on, and is kept until that changes.
      if (part.dataset.follows && part.dataset.follows === freshPart.dataset.follows) continue;
      part.dataset.follows = freshPart.dataset.follows;
      const chosen = freshPart.value;
      part.replaceChildren(...freshPart.childNodes);
      if (part.matches("select")) part.value = chosen;
    }
    last = query();
  };
  const changed = () => {
    if (last === query()) return;
    last = query();
    // The user must not submit a result that was computed for earlier values.
    for (const button of document.getElementById(form.dataset.live).querySelectorAll("button")) button.disabled = true;
    clearTimeout(timer);
    timer = setTimeout(renew, 250);
  };
  for (const kind of ["input", "change"]) form.addEventListener(kind, changed);
}

onClick("[data-print]", () => print());
onClick("[data-filters]", (button) => (button.ariaExpanded = String(button.ariaExpanded !== "true")));

/// Makes the links that match download the file that `read` returns for them, under the name in their
/// data attribute.
function onDownload(attribute, read) {
  onClick(`a[data-${attribute}]`, async (link, event) => {
    event.preventDefault();
    if (link.ariaBusy === "true") return;
    link.ariaBusy = "true";
    link.parentElement.after(result);
    say("Downloading …");
    try {
      const save = Object.assign(document.createElement("a"), { href: URL.createObjectURL(await read(link)), download: link.dataset[attribute] });
      save.click();
      setTimeout(() => URL.revokeObjectURL(save.href), 60000);
      say("");
    } catch (error) {
      complain(error);
    } finally {
      link.ariaBusy = null;
    }
  });
}

// All pages of a projection become one file. Reading a text drops its byte order mark, without which
// Excel doesn't take it for UTF-8.
onDownload("csv", async (link) => new Blob(["\ufeff", ...(await csv(link.href))], { type: "text/csv" }));
onDownload("proof", async (link) => new Blob([(await act("GET", link.pathname)).proof]));

// Count down by the server's clock, not this device's.
const made = Date.parse($("footer time")?.dateTime ?? new Date().toISOString()), opened = Date.now();
function left() {
  const now = made + Date.now() - opened;
  for (const time of $$("time[data-left]")) {
    const seconds = Math.max(0, Math.floor((Date.parse(time.dateTime) - now) / 1000));
    const [d, h, m] = [seconds / 86400, (seconds / 3600) % 24, (seconds / 60) % 60].map(Math.floor);
    const words = d ? `${d} d ${h} h left` : h ? `${h} h ${m} min left` : m ? `${m} min left` : seconds ? `${seconds} s left` : "time is over";
    if (time.textContent !== words) time.textContent = words;
  }
}

for (const start of [signIn, enroll, approval, bulkApproval, passkey, inviting, credentials, sending, freezing, dialogs, scanning, wall, keepUpToDate, newer, verifying]) start();
setInterval(left, 1000);
