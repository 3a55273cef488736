// What forms and buttons do, on all pages. It signs only the text that the page shows, and decides nothing.

import { explain, make, makeApprovalKey, prove, word } from "./passkey.js";
import { check } from "./receipt.js";
import { Refused, act, ask, csv, me, plain, record } from "./server.js";
import { checked } from "./statement.js";

const $ = (selector) => document.querySelector(selector);
const $$ = (selector) => Array.from(document.querySelectorAll(selector));

/// Shows what happened, in the open dialog if there is one. Screen readers read it too.
function say(text, kind = "") {
  const result = $("dialog[open] [role=status]") ?? $("#result");
  result.className = kind;
  result.textContent = text;
  if (text) result.scrollIntoView({ block: "nearest" });
  return result;
}

/// Says what went wrong. The page keeps what was typed, and the next press sends it with the same idempotency key.
function complain(error) {
  if (error.type !== "/problems/unauthenticated") {
    say(explain(error), "bad");
    return;
  }
  const link = Object.assign(document.createElement("a"), { href: "/sign-in", target: "_blank", textContent: "Sign in in another tab" });
  say("You are signed out, so nothing was done. ", "bad").append(link, ", then try again here.");
}

/// Runs `work` when a form is sent. A second press meanwhile does nothing.
function on(form, words, work) {
  form?.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (form.ariaBusy === "true") return;
    form.ariaBusy = "true";
    say(words);
    try {
      await work(Object.fromEntries(new FormData(form, event.submitter)));
    } catch (error) {
      complain(error);
    } finally {
      form.ariaBusy = null;
    }
  });
}

/// Does what needs a fresh proof of who is there; asks for the proof where the server says so.
async function surely(work) {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof Refused) || error.type !== "/problems/step-up-needed") throw error;
  }
  const { ceremony, passkey } = await act("POST", "/api/v1/session/step-up");
  say("Show that it is you: waiting for your passkey …");
  await act("POST", "/api/v1/session/step-up/finish", { ceremony, credential: await prove(passkey) });
  return work();
}

function signIn() {
  if (!$("#passkey")) return;
  // Where the person wanted to go. It must be a path: `//` and `/\` begin the address of another site.
  const [, to] = /^\?to=(\/(?![/\\]).*)$/.exec(location.search) ?? [];
  if (to) $("#start").href = to;
  const go = () => location.assign($("#start").href);
  on($("#passkey"), "Waiting for your passkey …", async ({ name }) => {
    const { ceremony, passkey } = await ask("/api/v1/sign-in/passkey", { name });
    const credential = await prove(passkey);
    await ask("/api/v1/sign-in/passkey/finish", { ceremony, credential });
    go();
  });
  // The code works once, but the person may have to try again with their device.
  let recovered;
  on($("form#recovery"), "Waiting for your device …", async (typed) => {
    recovered ??= await ask("/api/v1/sign-in/recovery-code", typed);
    await addPasskey();
    go();
  });
}

/// Takes the invitation from the address, where it follows `#` so that browsers don't send it, and removes it there.
function invited() {
  const secret = () => /^#([0-9a-f]{128})$/.exec(location.hash)?.[1];
  if (secret()) {
    $("#invitation").value = secret();
    history.replaceState(null, "", location.pathname);
    $("#name").focus();
  }
  // Somebody opens another invitation in the same tab.
  addEventListener("hashchange", () => secret() && location.reload());
}

function showCodes(codes) {
  $("#codes").replaceChildren(...codes.map((code) => Object.assign(document.createElement("li"), { textContent: code })));
  $("#recovery").hidden = false;
}

function enrol() {
  if (!$("#enrol")) return;
  invited();
  on($("#enrol"), "Waiting for your device …", async ({ invitation, name, way }) => {
    if (invitation !== undefined) await ask("/api/v1/sign-in/invitation", { invitation });
    if (way === "look") {
      location.assign($("#on").href);
      return;
    }
    const { ceremony, passkey } = await act("POST", "/api/v1/enrolment", { name });
    const credential = await make(passkey);
    const { recovery_codes: codes } = await act("POST", "/api/v1/enrolment/finish", { ceremony, credential });
    $("#enrol").hidden = true;
    showCodes(codes);
    // A section's own address has no page for keys.
    if ($("#on").pathname === "/" && (await me()).roles.includes("approver")) $("#on").href = "/passkey";
    say("You are enrolled.", "good");
    $("#on").focus();
  });
}

function approval() {
  const facts = $$("[data-line]");
  for (const form of $$("form.answer")) {
    const key = crypto.randomUUID();
    // If the answer doesn't arrive, the next press sends the same signature.
    let signed;
    on(form, "Waiting for your passkey …", async () => {
      const digest = await checked(form, facts);
      const { answer, proposal, keys } = form.dataset;
      signed ??= await word(digest, JSON.parse(keys));
      const said = await record(`/api/v1/approvals/${proposal}`, { answer, ...signed }, key);
      for (const button of $$("form.answer button")) button.disabled = true;
      const done = answer === "approve" ? "You approved." : "You declined.";
      const then = said.quorum_reached ? " The quorum is reached." : said.rejected ? " It is rejected." : "";
      say(`${done}${then} It is entry ${said.position} of the log.`, "good");
    });
  }
}

function passkey() {
  const form = $("#new-key");
  const once = crypto.randomUUID();
  let key;
  on(form, "Waiting for your device …", async ({ label }) => {
    const { person, existing, proposes } = form.dataset;
    key ??= await makeApprovalKey(label, JSON.parse(existing));
    const change = { "add-key": { person, key } };
    $("#key").replaceChildren(...key.webauthn.key.match(/.{1,4}/g).map((four) => Object.assign(document.createElement("span"), { textContent: four })));
    $("#made").hidden = false;
    const proposal = { subject: { people: change } };
    if (proposes) await surely(() => record("/api/v1/proposals", proposal, once));
    else $("#proposal").textContent = JSON.stringify(proposal, null, 2);
    say("The key is made. It approves nothing before a quorum has agreed to it.", "good");
  });
}

async function addPasskey() {
  const { ceremony, passkey } = await act("POST", "/api/v1/passkeys");
  await act("POST", "/api/v1/passkeys/finish", { ceremony, credential: await make(passkey) });
}

/// What a person signs in with.
function credentials() {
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

function requesting() {
  const form = $("#request");
  on(form, "Requesting …", async () => {
    const { body, key } = form.dataset;
    const { transaction } = await surely(() => record("/api/v1/transactions", JSON.parse(body), key));
    location.assign(`/withdrawals/${transaction}`);
  });
}

function stopping() {
  for (const form of $$("form.stop")) {
    const key = crypto.randomUUID();
    on(form, "Stopping it …", async ({ reason }) => {
      await surely(() => record(`/api/v1/transactions/${form.dataset.transfer}/stop`, { reason }, key));
      form.querySelector("button").disabled = true;
      say("It is stopped. Its approvals can’t be used again.", "good");
    });
  }
}

/// Forms whose data says what they propose to a quorum, beside their fields, or else where they are sent. It also says
/// what has happened then.
function pressing() {
  for (const form of $$("form[data-done]")) {
    const key = crypto.randomUUID();
    on(form, "Sending …", async (fields) => {
      const { kind, question, path, done } = form.dataset;
      const proposal = () => ({ subject: { [kind]: { ...JSON.parse(question), ...fields } } });
      await surely(() => (kind ? record("/api/v1/proposals", proposal(), key) : record(path, fields, key)));
      form.querySelector("button").disabled = true;
      say(done, "good");
    });
  }
}

/// Sends what a form says to its own path, on the compliance server's pages.
function filing() {
  for (const form of $$("form.file")) {
    on(form, "Saving …", async (fields) => {
      const said = await act("POST", form.dataset.path, fields);
      location.assign(said.to ?? location.pathname);
    });
  }
}

function ending() {
  for (const form of $$("form.end")) {
    on(form, "Ending the session …", async () => {
      await act("DELETE", `/api/v1/sessions/${form.dataset.session}`);
      location.reload();
    });
  }
}

/// Takes the codes that a hand scanner types, until they are complete.
function scanning() {
  const form = $("#answers");
  const codes = () => [...new Set(form.elements.codes.value.split(/\s+/).filter(Boolean))];
  on(form, "Recording …", async () => {
    const { visit } = await record("/api/v1/visits", { codes: codes() }, crypto.randomUUID());
    form.reset();
    say(`Visit ${visit} is recorded. Press Enter at the signer’s machine.`, "good");
  });
  form?.addEventListener("input", () => {
    // Each code says how many there are at least: `UR:X-STRONGROOM/3-12/…`.
    const parts = /\/\d+-(\d+)\//.exec(codes().at(-1))?.[1];
    if (form.elements.codes.value.endsWith("\n") && codes().length >= Number(parts)) form.requestSubmit();
  });
}

/// A screen on the wall (`?wall`) loads its page again every 30 seconds. If it can't, it says so, and keeps trying.
function wall() {
  if (!new URLSearchParams(location.search).has("wall")) return;
  setInterval(async () => {
    const answer = await fetch("/healthz", { cache: "no-store" }).catch(() => null);
    if (answer?.ok) location.reload();
    else say("The server doesn’t answer, so this page is outdated.", "bad");
  }, 30000);
}

/// Says that the log has newer entries than the page, which changes only when the person wants it.
function newer() {
  const place = $(".asof [role=status]");
  if (!place) return;
  const look = async () => {
    if (document.hidden || place.textContent) return;
    // Without the session, because each use of it would make it last longer.
    const answer = await fetch("/checkpoint", { credentials: "omit", cache: "no-store" }).catch(() => null);
    // The second line of a checkpoint is the log's size.
    const size = answer?.ok ? Number((await answer.text()).split("\n")[1]) : 0;
    const more = size - Number(place.dataset.entry);
    if (!(more > 0) || place.textContent) return;
    const show = Object.assign(document.createElement("a"), { href: location.pathname + location.search, textContent: "Show" });
    place.append(more === 1 ? "1 new log entry. " : `${more} new log entries. `, show);
  };
  document.addEventListener("visibilitychange", look);
  setInterval(look, 30000);
}

/// The dialog in the frame. A button's data says what is chosen in it: `data-what="wallet" data-wallet="…"`.
function freezing() {
  const dialog = $("#freeze");
  if (!dialog) return;
  const [form, press] = [dialog.querySelector("form"), dialog.querySelector("[type=submit]")];
  let key;
  const renew = () => {
    key = crypto.randomUUID();
  };
  for (const button of $$("[data-open=freeze]")) {
    button.addEventListener("click", () => {
      const { what = "everything", wallet = "", client = "" } = button.dataset;
      form.elements.what.value = what;
      form.elements.wallet.value = wallet;
      form.elements.client.value = client;
      press.hidden = false;
      renew();
      dialog.showModal();
      say("");
    });
  }
  form.addEventListener("input", renew);
  dialog.querySelector("[data-close]").addEventListener("click", () => dialog.close());
  on(form, "Freezing …", async ({ what, reason, ...ids }) => {
    const scope = what === "everything" ? what : { [what]: ids[what].trim() };
    const { covers, position } = await surely(() => record("/api/v1/freezes", { scope, reason }, key));
    press.hidden = true;
    say(`Frozen: ${covers}. Log entry ${position}.`, "good");
  });
}

/// A line with one of the signs in the frame.
function line(shape, kind, words) {
  const [item, sign, use] = [document.createElement("li"), ...["svg", "use"].map((tag) => document.createElementNS("http://www.w3.org/2000/svg", tag))];
  sign.setAttribute("class", `m ${kind}`);
  sign.setAttribute("aria-hidden", "true");
  use.setAttribute("href", `#${shape}`);
  sign.append(use);
  item.append(sign, words);
  return item;
}

/// What receipts prove, in words.
function proven(entries) {
  const [{ position, size, witnesses, unverified, enough }] = entries;
  const names = witnesses.map((name) => name.replace(/^strongroom\/.*\/signer\/.*(?=.{8}$)/, "signer …")).join(", ");
  const who = `${witnesses.length} witness${witnesses.length === 1 ? "" : "es"}`;
  return [
    line("done", "", entries.length === 1 ? `Entry ${position} is in the log, and was not altered.` : `${entries.length} entries are in the log, and were not altered.`),
    enough
      ? line("done", "", `${who} signed the log when it had ${size} entries: ${names}`)
      : line("look", "warn", `Only ${who} could be verified here, which is not enough. ${unverified.length} more signed with ML-DSA-44.`),
    line("look", "warn", "Not verified: the log’s second signature, made with ML-DSA-44. Browsers can’t do that yet. The program below can."),
  ];
}

/// Verifies the receipts of the page, or those in a file that the person has chosen.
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

for (const button of $$("[data-print]")) button.addEventListener("click", () => print());

/// Downloads all pages of a report as one CSV file.
for (const link of $$("a[data-csv]")) {
  link.addEventListener("click", async (event) => {
    event.preventDefault();
    if (link.ariaBusy === "true") return;
    link.ariaBusy = "true";
    say("Downloading …");
    try {
      const file = new Blob(await csv(link.href), { type: "text/csv" });
      const save = Object.assign(document.createElement("a"), { href: URL.createObjectURL(file), download: link.dataset.csv });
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

// The server's clock counts, not this device's.
const made = Date.parse($(".asof time")?.dateTime ?? new Date().toISOString()), opened = Date.now();
function left() {
  const now = made + Date.now() - opened;
  for (const time of $$("time[data-left]")) {
    const seconds = Math.max(0, Math.floor((Date.parse(time.dateTime) - now) / 1000));
    const [d, h, m] = [seconds / 86400, (seconds / 3600) % 24, (seconds / 60) % 60].map(Math.floor);
    const words = d ? `${d} d ${h} h left` : h ? `${h} h ${m} min left` : m ? `${m} min left` : seconds ? `${seconds} s left` : "time is over";
    if (time.textContent !== words) time.textContent = words;
  }
}

on($("#sign-out"), "Signing out …", async () => {
  await act("DELETE", "/api/v1/session");
  location.assign("/sign-in");
});
for (const start of [signIn, enrol, approval, passkey, credentials, requesting, stopping, freezing, pressing, ending, filing, scanning, wall, newer, verifying]) start();
if ($("time[data-left]")) setInterval(left, 1000);
