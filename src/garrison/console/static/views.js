// Saved views of a list. They stay in this browser, because the console stores no data of its users.
"use strict";

for (const box of document.querySelectorAll("[data-views]")) {
  const MAX_VIEWS = 20;
  const place = `views:${location.pathname}`;
  const { filter } = box.dataset; // the query string of what is shown now
  const list = box.querySelector("ul");
  const model = box.querySelector("template").content.firstElementChild;
  const form = box.querySelector("form");

  function kept() {
    try {
      const found = JSON.parse(localStorage.getItem(place)) ?? [];
      return found.filter((each) => typeof each.name === "string" && typeof each.filter === "string").slice(0, MAX_VIEWS);
    } catch {
      return []; // somebody else wrote there, or the browser keeps nothing
    }
  }

  function keep(views) {
    try {
      localStorage.setItem(place, JSON.stringify(views));
    } catch { /* Full, or forbidden: the list below says what is kept. */ }
    show();
  }

  function show() {
    const views = kept();
    list.replaceChildren(...views.map((view) => {
      const row = model.cloneNode(true);
      const link = row.querySelector("a");
      link.textContent = view.name;
      link.href = `?${view.filter}`;
      if (view.filter === filter) link.setAttribute("aria-current", "true");
      row.querySelector("button").addEventListener("click", () => keep(kept().filter((each) => each.name !== view.name)));
      return row;
    }));
    box.querySelector("[data-none]").hidden = views.length > 0;
    box.querySelector("[data-full]").hidden = views.length < MAX_VIEWS;
  }

  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const name = form.elements.name.value.trim();
    const others = kept().filter((each) => each.name !== name);
    if (!name || others.length >= MAX_VIEWS) return;
    keep([...others, { name, filter }].sort((one, other) => one.name.localeCompare(other.name)));
    form.reset();
  });
  box.hidden = false;
  show();
}
