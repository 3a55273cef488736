// Keeps the policy editor's draft while the user visits the other policy pages in this tab. The
// editor has the draft in its URL, so these pages add it to their links to the editor.

const KEY = "policy-draft";
const editor = document.querySelector("[data-policy-draft]");

function remember() {
  sessionStorage.setItem(KEY, editor.dataset.policyDraft);
  const forget = () => sessionStorage.removeItem(KEY);
  document.querySelector("#discard")?.addEventListener("click", forget);
  // If the server refuses the draft, the editor stays open and still has it.
  for (const form of document.querySelectorAll("main dialog form")) form.addEventListener("submit", forget);
}

function offer() {
  const draft = sessionStorage.getItem(KEY);
  document.querySelector("#draft-notice").hidden = !draft;
  for (const link of document.querySelectorAll("main a[href^='/policy/edit']")) {
    const url = new URL(link.href);
    url.searchParams.set("draft", draft ?? "");
    link.setAttribute("href", url.pathname + url.search + url.hash);
  }
}

const start = editor ? remember : offer;
start();
// Going back can restore a page without running its scripts again.
addEventListener("pageshow", ({ persisted }) => persisted && start());
