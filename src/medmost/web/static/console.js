// What pages do by themselves: the counts in the menu, the keyboard, filters that send themselves.
"use strict";
(() => {
  const COUNTS_EVERY = 15000;
  let over = false; // the session

  // An outage, a stop or a pause is seen on every page, and in a tab behind others.
  const title = document.title, icon = document.querySelector("link[rel=icon]"), usual = icon.href;
  function show({ tone, word, banners }) {
    const area = document.getElementById("banners"), fresh = document.createElement("template");
    fresh.innerHTML = banners;
    // Replacing unchanged banners would make a screen reader announce them again.
    if (fresh.content.textContent.trim() !== area.textContent.trim()) area.replaceChildren(fresh.content);
    document.title = word ? `${word} · ${title}` : title;
    icon.href = tone ? `/static/icon-${tone}.svg` : usual;
  }

  async function count() {
    if (document.hidden || over) return;
    try {
      const answer = await fetch("/counts", { headers: { accept: "application/json" } });
      over = answer.status === 401; // asked again once somebody has signed in
      if (!answer.ok) return;
      const counts = await answer.json();
      for (const place of document.querySelectorAll("[data-count]")) {
        const found = counts[place.dataset.count];
        place.textContent = found ? String(found) : "";
      }
      show(counts.exchange);
    } catch {
      // the console is away: the overview says so, a menu need not
    }
  }
  if (document.getElementById("menu")) {
    count();
    setInterval(count, COUNTS_EVERY);
    document.addEventListener("counts-changed", count);
    document.addEventListener("visibilitychange", count);
    document.addEventListener("session-back", () => { over = false; count(); });
  }

  document.addEventListener("change", (event) => {
    const form = event.target.closest("form.filters[data-live]");
    if (form) form.requestSubmit();
    const all = event.target.closest("[data-all]");
    if (all) for (const one of all.closest("form, table").querySelectorAll("input[name=id]")) one.checked = all.checked;
  });

  // An address names what was chosen, so that it is short enough to be sent.
  document.addEventListener("formdata", (event) => {
    if (!event.target.matches("form.filters[method=get]")) return;
    for (const [name, value] of [...event.formData]) if (!value) event.formData.delete(name);
  });

  // Who types a value of his own means that answer.
  document.addEventListener("input", (event) => {
    const own = event.target.matches("form.decide [name=value]") && event.target.form.querySelector("[name=answer][value=set]");
    if (own) own.checked = true;
  });

  // Keyboard: rows by j and k, a place by g and a letter, an answer by its number.
  const PLACES = { o: "/", c: "/conflicts", w: "/waiting", d: "/dead", s: "/stages", j: "/journal" };
  let going = false;

  const ROW = "tbody tr, article.entry";

  function links() {
    return [...document.querySelectorAll("main tbody th a, main article.entry h2 a")];
  }

  function row(step) {
    const all = links();
    const at = all.findIndex((link) => link.closest(ROW) === document.activeElement?.closest?.(ROW));
    all[Math.min(Math.max(at + step, 0), all.length - 1)]?.focus();
  }

  // The answer with this number in the row that has the focus, or in the first; the focus goes on to the next row.
  function answer(number) {
    const buttons = (place) => [...(place?.querySelectorAll("button[name=answer], button[name=verdict]") ?? [])];
    const here = document.activeElement?.closest?.(ROW) ?? links().map((link) => link.closest(ROW)).find((one) => buttons(one).length);
    const button = buttons(here)[number - 1];
    if (!button) return false;
    const all = links(), at = all.findIndex((link) => link.closest(ROW) === here);
    button.click();
    (all[at + 1] ?? all[at]).focus();
    return true;
  }

  // The sign that an English keyboard has at this key: people type in Russian, or with Caps Lock on.
  function keyOf({ key = "", code = "" }) {
    if (/^[^\x00-\x7f]$/.test(key) && code.startsWith("Key")) return code[3].toLowerCase();
    if (code === "Slash" && ".,".includes(key)) return key === "." ? "/" : "?";
    return key.length === 1 ? key.toLowerCase() : key;
  }
  // What is offered for some seconds goes when they are over.
  for (const offer of document.querySelectorAll("[data-lasts]")) setTimeout(() => offer.remove(), offer.dataset.lasts * 1000);

  document.addEventListener("click", (event) => {
    if (event.target.closest?.("[data-print]")) print();
  });

  document.addEventListener("keydown", (event) => {
    const typing = event.target.closest?.("input:not([type=radio], [type=checkbox]), textarea, select, dialog[open]");
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      (event.target.closest("form") || document.querySelector("form.decide"))?.requestSubmit();
      return;
    }
    if (typing || event.ctrlKey || event.metaKey || event.altKey) return;
    const key = keyOf(event);
    if (going) {
      going = false;
      const place = PLACES[key];
      if (place && document.querySelector(`.menu a[href="${place}"]`)) location.assign(place);
      return;
    }
    const choice = document.querySelectorAll("form.decide input[type=radio]")[Number(key) - 1];
    if (key === "g") going = true;
    else if (key === "j") row(1);
    else if (key === "k") row(-1);
    else if (key === "?") document.getElementById("keys")?.showModal();
    else if (key === "/" && document.getElementById("find")) document.getElementById("find").focus();
    else if (choice) { choice.checked = true; choice.focus(); }
    else if (!answer(Number(key))) return;
    event.preventDefault();
  });
})();
