// Keeps lists and dashboards up to date. It never changes a page that the user is working on, and
// its requests don't keep the session alive.

const INTERVAL_MS = 10000;
/// How long the pointer must rest before rows may move under it.
const REST_MS = 2000;

/// Starts the updates, if the page's `main` has `data-updates`.
export function keepUpToDate() {
  const main = document.querySelector("main[data-updates]");
  if (!main) return;
  const result = document.getElementById("result");
  let isEdited = false, movedAt = 0;
  main.addEventListener("input", () => (isEdited = true));
  for (const kind of ["pointermove", "pointerdown", "keydown"]) addEventListener(kind, () => (movedAt = Date.now()));
  const isInUse = () =>
    isEdited || result.textContent || String(getSelection()) || Date.now() - movedAt < REST_MS ||
    document.querySelector("dialog[open], details[open], [aria-busy=true]") ||
    main.querySelector(":focus-visible, :is(input, select, textarea):focus");

  const update = async () => {
    if (document.hidden) return;
    const options = { headers: { "Strongroom-Background": "1" }, cache: "no-store", redirect: "manual" };
    const response = await fetch(location.pathname + location.search, options).catch(() => null);
    if (!response?.ok) {
      showOutdated(main, response?.type === "opaqueredirect" ? "You are signed out" : "The server doesn’t respond");
      return;
    }
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    document.getElementById("outdated")?.remove();
    if (isInUse()) {
      if (Date.now() - movedAt >= INTERVAL_MS) showPaused();
      // Only the menu's badges change.
      patch(document.querySelector(".places"), page.querySelector(".places"));
      return;
    }
    // The script holds on to this element, and may have moved it.
    result.remove();
    page.getElementById("result").remove();
    for (const part of ["main", ".places", ".foot"]) patch(document.querySelector(part), page.querySelector(part));
    main.append(result);
  };
  const repeat = () => setTimeout(() => update().finally(repeat), INTERVAL_MS);
  repeat();
  document.addEventListener("visibilitychange", update);
}

/// Replaces only the children that differ, so that the others keep their scroll position.
function patch(shown, fresh) {
  const [before, after] = [[...shown.children], [...fresh.children]];
  if (before.length !== after.length) shown.replaceChildren(...after);
  else before.forEach((child, index) => child.isEqualNode(after[index]) || child.replaceWith(after[index]));
}

/// Says that the page is waiting for the user. The next update replaces the footer, and so removes it.
function showPaused() {
  if (document.getElementById("paused")) return;
  const notice = Object.assign(document.createElement("span"), { id: "paused", role: "status", textContent: "Updates are paused while you use this page. Reload to resume them." });
  document.querySelector(".foot").append(notice);
}

/// A monitor that has silently stopped would suggest that all is well.
function showOutdated(main, cause) {
  const notice = document.getElementById("outdated") ?? Object.assign(document.createElement("div"), { id: "outdated", className: "notice held", role: "status" });
  notice.replaceChildren(Object.assign(document.createElement("p"), { textContent: `${cause}, so this page is no longer up to date.` }));
  main.prepend(notice);
}
