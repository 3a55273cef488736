// Attaches a file to a case on the compliance server. Other forms send JSON, which can't carry one.

import { Refused, session } from "./server.js";

const form = document.querySelector("#attach form");
const result = document.querySelector("#result");

async function upload(file) {
  if (file.size > Number(form.dataset.maxBytes)) throw new Error("The file is too large. Compress it or split it.");
  const headers = { "X-CSRF-Token": (await session()).csrf, "Content-Type": "application/octet-stream" };
  const body = new Blob([file.name.replaceAll("\n", " "), "\n", file]);
  const response = await fetch(form.dataset.upload, { method: "POST", headers, body, redirect: "error" });
  if (!response.ok) throw new Refused(response.status, await response.json().catch(() => null));
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  if (form.ariaBusy === "true") return;
  form.ariaBusy = "true";
  form.after(Object.assign(result, { className: "", textContent: "Uploading …" }));
  try {
    await upload(form.elements.file.files[0]);
    location.reload();
  } catch (error) {
    Object.assign(result, { className: "bad", textContent: error.message });
    form.ariaBusy = null;
  }
});
