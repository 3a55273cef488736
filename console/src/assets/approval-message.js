// What makes sure that a user signs what the page shows. Never signs anything itself.

// What no label can contain (`domain/src/policy/label.rs`), but for line ends.
const HIDDEN = /(?![\n ])[\p{Cc}\p{Z}\p{Default_Ignorable_Code_Point}\u2800\ufff9-\ufffb]/u;

const unquoted = (label) => label.replace(/^"(.*)"$/, "$1");
const squeezed = (text) => text.replace(/\s+/g, "");

// The lines of a withdrawal that only its exact text has, as in `approval_message.rs`. Every other line must be on the page.
const FOLDED = ["Invoice text", "Fee account", "From wallet", "For account", "Order date", "Transfer", "Rules passed", "Unusual"];
// What is requested begins in this line, and a withdrawal's values begin in this column.
const FIRST_LINE = 5;
const VALUE_COLUMN = 14;

const DIFFERS = "what stands above the text is not what the text says";

function refuse(why) {
  throw new Error(`Nothing was signed: ${why}. Do not go on. Tell your security officer, and use another device.`);
}

/// Whether all of an element is drawn. What is only for screen readers has one pixel, or is left of the page.
function isVisible(element) {
  const parts = [element, ...element.querySelectorAll("*")];
  for (let outer = element.parentElement; outer; outer = outer.parentElement) parts.push(outer);
  return parts.every((part) => {
    const { width, height, right } = part.getBoundingClientRect();
    return part.checkVisibility({ opacityProperty: true, visibilityProperty: true }) && width > 1 && height > 1 && right + scrollX > 0;
  });
}

/// What the page must show for a line of a withdrawal: amounts without last zeros and bracket, the client without its id, times to the minute.
function shortened(name, value) {
  if (name === "UNUSUAL") return value.replace(/ only since (\S{10})T(\d\d:\d\d)\S*$/, " only since $1 $2 UTC");
  if (name === "Of client") return unquoted(value.replace(/^.*?, known as /, ""));
  if (name === "Known as") return unquoted(value);
  const isAmount = name === "PAY" || name === "Fee at most" || (name.startsWith("{") && value.includes(" ("));
  if (!isAmount) return value;
  const [padded, ...unit] = value.split(" (")[0].split(" ");
  const [whole, decimals = ""] = padded.split(".");
  const fraction = decimals.replace(/0+$/, "");
  return `${whole.replace(/\B(?=(\d{3})+$)/g, ",")}${fraction && "."}${fraction} ${unit.join(" ")}`;
}

/// The name and the value in a line of a withdrawal. A call's values are indented, and their names can be longer than the column.
function readLine(line) {
  const [, name, value] = /^  (\w+): +(.*)$/.exec(line) ?? [];
  if (name) return { name: `{${name}}`, value };
  return { name: line.slice(0, VALUE_COLUMN).trim().replace(/:$/, ""), value: line.slice(VALUE_COLUMN).trimStart() };
}

/// A withdrawal's text may be folded. So the text says which facts the page must have, and the page has no say in it.
function checkPayment(lines, facts) {
  const values = new Map();
  for (let number = FIRST_LINE; lines[number]; number++) {
    const { name, value } = readLine(lines[number]);
    if (FOLDED.includes(name)) continue;
    values.set(String(number), shortened(name, value));
    const [fact, ...copies] = facts.filter(({ dataset }) => dataset.line === String(number));
    if (!fact || !isVisible(fact)) refuse(`the page doesn’t show the line “${name}” of the text`);
    if (copies.length) refuse(`the page shows the line “${name}” of the text twice`);
    // A true value below a false title would mislead too, such as the fee in the place of the amount.
    const heading = fact.closest("dd")?.previousElementSibling;
    const title = heading && isVisible(heading) && heading.textContent;
    const isInPlace = name === "PAY" ? fact.matches(".amount") : name === "UNUSUAL" ? fact.closest(".notice.held") : title === (name === "Known as" ? "To" : name);
    if (!isInPlace) refuse(DIFFERS);
  }
  // The page's first line repeats some of the facts.
  for (const fact of [...facts, ...document.querySelectorAll("[data-repeats]")]) {
    if (fact.textContent !== values.get(fact.dataset.line ?? fact.dataset.repeats)) refuse(DIFFERS);
  }
}

/// Any other text must be visible as a whole, and each fact above it is one of its lines.
function checkWholeText(shown, lines, facts) {
  if (!isVisible(shown)) refuse("the page doesn’t show the text");
  for (const fact of facts) {
    const line = lines[Number(fact.dataset.line)] ?? "";
    if (squeezed(fact.textContent) !== squeezed(line.slice(Number(fact.dataset.from)))) refuse(DIFFERS);
  }
}

/// The SHA-256 of a text, if humans can see all of its characters, and the server names the same hash.
async function digestOf(text, sha256) {
  if (HIDDEN.test(text)) throw new Error("The text has characters that humans can’t see, so nothing was signed.");
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  const own = Array.from(new Uint8Array(digest), (byte) => byte.toString(16).padStart(2, "0")).join("");
  if (own !== sha256) refuse("the text on this page is not the one that the server asks you to sign");
  return digest;
}

/// As `checked`, for the text that approves several proposals. It must be visible as a whole, and list only `chosen` ones.
export async function checkedBulk(box, facts, chosen) {
  const shown = box.querySelector("pre");
  const text = shown.textContent;
  const { sha256, approver, proposals } = box.dataset;
  const digest = await digestOf(text, sha256);
  const opening = `Strongroom approval message for several proposals, version 1\n\nI, approver ${approver},\nAPPROVE all of the following.\n`;
  if (!text.startsWith(opening)) refuse("the text does not begin as your approval message with this vote");
  const lines = text.split("\n");
  const named = lines.filter((line) => line.startsWith("Proposal:")).map((line) => line.slice(VALUE_COLUMN).split(",")[0]);
  if (named.join() !== proposals || !named.every((id) => chosen.includes(id))) refuse("the text is about other questions than you chose");
  checkWholeText(shown, lines, facts);
  return digest;
}

/// The SHA-256 of the text that `box` shows, if all of the page agrees with it; an Error otherwise.
/// `box` holds `pre` and says in its data attributes what the server holds the text to be.
export async function checked(box, facts) {
  const shown = box.querySelector("pre");
  const text = shown.textContent;
  const { sha256, vote, approver, proposal } = box.dataset;
  const digest = await digestOf(text, sha256);
  const lines = text.split("\n");
  const opening = new RegExp(`^Strongroom approval message, version 1\n\nI, approver ${approver},\n${vote.toUpperCase()} the following\\.\n`);
  if (!opening.test(text)) refuse("the text does not begin as your approval message with this vote");
  const named = lines.filter((line) => line.startsWith("Proposal:"));
  if (named.length !== 1 || named[0].slice(9).trim() !== proposal || !location.pathname.endsWith(`/${proposal}`)) {
    refuse("the text is about another question");
  }
  if (lines[FIRST_LINE].startsWith("PAY  ")) checkPayment(lines, facts);
  else checkWholeText(shown, lines, facts);
  return digest;
}
