// The editor checks while the user types, numbers the lines, and keeps unsaved text in this tab.
// Without scripts, the form has a button for the check and answers with the same page.
"use strict";

{
  const QUIET_MS = 400;

  for (const form of document.querySelectorAll("form[data-editor]")) begin(form);

  function begin(form) {
    const text = form.querySelector("[data-text]");
    const runs = form.querySelectorAll("[data-run]");
    const away = form.querySelector("[data-away]");
    let timer = 0;
    let asked = new AbortController();

    // Logs are tested only on request, because they cost the node more than a check of the text.
    async function check(isAsked) {
      clearTimeout(timer);
      asked.abort();
      asked = new AbortController();
      const { signal } = asked;
      try {
        const body = new URLSearchParams(new FormData(form));
        body.set("only", "answers");
        if (!isAsked) body.delete("logs");
        const headers = { "HX-Request": "true" }; // marks a request in the background, as htmx does
        const answer = await fetch(runs[0].formAction, { method: "POST", headers, body, signal });
        const page = new DOMParser().parseFromString(await answer.text(), "text/html");
        away.hidden = take(page);
      } catch (error) {
        if (error.name !== "AbortError") away.hidden = false;
      }
      number(text);
    }

    function later() {
      clearTimeout(timer);
      timer = setTimeout(() => check(false), QUIET_MS);
    }

    // While an input method composes, the text is not complete.
    text.addEventListener("input", (event) => {
      number(text);
      if (event.isComposing) return;
      keep(form, text);
      later();
    });
    text.addEventListener("compositionstart", () => clearTimeout(timer));
    text.addEventListener("compositionend", () => { keep(form, text); later(); });
    text.addEventListener("scroll", () => { text.previousElementSibling.scrollTop = text.scrollTop; });
    for (const run of runs) run.addEventListener("click", (event) => { event.preventDefault(); check(true); });
    form.querySelector("[data-discard]").addEventListener("click", () => { forget(); location.reload(); });
    document.addEventListener("click", (event) => {
      const target = event.target.closest("[data-go]");
      if (target) go(text, Number(target.dataset.go));
    });
    document.addEventListener("keydown", (event) => {
      if (event.key !== "s" || !(event.ctrlKey || event.metaKey) || event.isComposing) return;
      event.preventDefault();
      const save = form.querySelector("[data-save]");
      if (!save) return;
      save.parentElement.open = true;
      save.parentElement.querySelector("button")?.focus();
    });

    if (restore(form, text)) check(false);
    number(text);
  }

  // True if the answer is the requested page, not the log-in page.
  function take(page) {
    let isOurs = false;
    for (const old of document.querySelectorAll("[data-answer]")) {
      const fresh = page.getElementById(old.id);
      if (!fresh) continue;
      old.replaceChildren(...fresh.childNodes);
      isOurs = true;
    }
    return isOurs;
  }

  function number(text) {
    const signs = new Map();
    for (const each of document.querySelectorAll("#findings [data-line]"))
      if (signs.get(each.dataset.line) !== "✖") signs.set(each.dataset.line, each.className === "bad" ? "✖" : "!");
    const count = text.value.split("\n").length;
    const lines = text.previousElementSibling;
    lines.textContent = Array.from({ length: count }, (_, place) => `${signs.get(String(place + 1)) ?? ""} ${place + 1}`).join("\n");
    lines.scrollTop = text.scrollTop;
  }

  function go(text, line) {
    const lines = text.value.split("\n");
    const start = lines.slice(0, line - 1).reduce((sum, each) => sum + each.length + 1, 0);
    text.focus();
    text.setSelectionRange(start, start + (lines[line - 1] ?? "").length);
    text.scrollTop = (text.scrollHeight / lines.length) * Math.max(0, line - 6);
  }

  // -- unsaved text survives a log-out ---------------------------------------------------------------------------------

  function place() {
    return `draft:${location.pathname}${location.search}`;
  }

  function forget() {
    sessionStorage.removeItem(place());
  }

  function keep(form, text) {
    const { base, started } = form.elements;
    try {
      sessionStorage.setItem(place(), JSON.stringify({ text: text.value, base: base.value, started: started.value }));
    } catch {
      forget(); // A text too long to be kept is worse kept in an older form.
    }
  }

  function restore(form, text) {
    const kept = JSON.parse(sessionStorage.getItem(place()));
    if (!kept || !("saved" in form.dataset)) return false;
    if (kept.text === text.value) {
      forget();
      return false;
    }
    text.value = kept.text;
    form.elements.base.value = kept.base;
    form.elements.started.value = kept.started;
    form.querySelector("[data-restored]").hidden = false;
    return true;
  }
}
