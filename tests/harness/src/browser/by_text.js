// Finds an element as a human does: among those that are visible, by what is written on them.
// `detail` is the text of the option to choose, or of the list item that contains the control.
const [kind, wanted, detail] = arguments;
const tidy = (text) => (text ?? "").replace(/\s+/g, " ").trim().toLowerCase();
const best = (elements, text, textsOf) => {
  for (const matches of [(own) => own === text, (own) => own.startsWith(text), (own) => own.includes(text)]) {
    const matching = elements.filter((element) => textsOf(element).map(tidy).some(matches));
    // The menu may have the same word as the page.
    if (matching.length) return matching.find((element) => element.closest("main")) ?? matching[0];
  }
  return null;
};
const scope = document.querySelector("dialog:modal") ?? document;
const usable = (selector) =>
  [...scope.querySelectorAll(selector)].filter((element) => element.checkVisibility() && !element.matches(":disabled"));
if (kind === "control") {
  const isInItem = (control) => !detail || tidy(control.closest("li")?.textContent).includes(tidy(detail));
  const controls = usable("a[href], button, summary, label").filter(isInItem);
  return best(controls, tidy(wanted), (control) => [control.innerText, control.ariaLabel]);
}
const fields = usable(kind === "option" ? "select" : "textarea, input:not([type=radio], [type=checkbox])");
const field = best(fields, tidy(wanted), ({ labels, ariaLabel }) => [...[...labels].map((label) => label.innerText), ariaLabel]);
return field && kind === "option" ? best([...field.options], tidy(detail), (option) => [option.text]) : field;
