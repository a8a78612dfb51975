// Pages that follow the exchange by themselves: the overview, the lists that people work through, an open record.
// Only the tab in front listens: browsers allow six connections to one console, and somebody may open ten records.
"use strict";
(() => {
  const LIMIT = 6500; // milliseconds without a word: three looks in a row were missed
  const place = document.querySelector("[data-follows]");
  const notice = document.getElementById("stale");
  const AGAIN = 3000; // until a stream that was refused is asked for again
  let source, mark = place.dataset.mark, heard = Date.now();

  function listen() {
    if (document.hidden || source || document.querySelector("dialog.signs-in")) return;
    source = new EventSource(place.dataset.follows);
    source.addEventListener("error", (event) => { if (event.target.readyState === EventSource.CLOSED) refused(); });
    source.addEventListener("mark", (event) => {
      heard = Date.now();
      if (event.data !== mark) { mark = event.data; refresh(); }
    });
    for (const part of document.querySelectorAll("[data-part]")) {
      source.addEventListener(part.dataset.part, (event) => {
        const health = () => document.querySelector("[data-health]")?.dataset.health, before = health();
        heard = Date.now();
        morph(part, event.data, "innerHTML");
        if (health() !== before) document.dispatchEvent(new Event("counts-changed")); // update the banners too
      });
    }
  }

  function rest() {
    source?.close();
    source = undefined;
  }

  // The stream is answered no more: the session has ended, or something between us is away for a while.
  function refused() {
    rest();
    document.dispatchEvent(new Event("session-asked"));
    setTimeout(listen, AGAIN);
  }

  function morph(old, fresh, morphStyle) {
    Idiomorph.morph(old, fresh, { morphStyle, ignoreActiveValue: true });
    htmx.process(old);
  }

  // The page as it is now; whatever somebody is busy with stays as it is.
  async function refresh() {
    try {
      const answer = await fetch(location.href, { headers: { accept: "text/html", "x-by-itself": "1" } });
      if (answer.redirected) { refused(); return; }
      document.dispatchEvent(new Event("counts-changed"));
      const page = new DOMParser().parseFromString(await answer.text(), "text/html");
      for (const part of document.querySelectorAll("[data-part]")) {
        const fresh = page.querySelector(`[data-part="${part.dataset.part}"]`);
        if (fresh && part.matches("tbody")) merge(part, fresh);
        else if (fresh) morph(part, fresh, "outerHTML");
      }
      // How many are the same question changes with each answer, also in the row that somebody is at.
      for (const count of document.querySelectorAll("[data-alike]")) {
        const fresh = page.querySelector(`[data-alike="${count.dataset.alike}"]`);
        if (fresh) count.textContent = fresh.textContent;
        else count.closest("form").remove();
      }
      if (page.querySelector("tbody[data-part]") && !document.querySelector("tbody[data-part]")) location.reload(); // the list was empty
    } catch {
      // said below: what is shown may be old
    }
  }

  // Nothing moves under somebody's hand: what is new comes last, what is over stays in its place and says so.
  function merge(rows, fresh) {
    const here = new Map([...rows.rows].map((row) => [row.id, row]));
    for (const row of [...fresh.rows]) {
      const old = here.get(row.id);
      here.delete(row.id);
      if (!old) { rows.append(row); htmx.process(row); }
      else if (!old.contains(document.activeElement) && !old.querySelector("input:checked")) morph(old, row, "outerHTML");
    }
    for (const row of here.values()) {
      if (row.matches(".done, .late, .gone")) continue;
      if (row.dataset.self) { htmx.ajax("GET", row.dataset.self, { target: row, swap: "outerHTML" }); continue; }
      row.classList.add("gone");
      for (const control of row.querySelectorAll("input, button")) { control.checked = false; control.disabled = true; }
    }
  }

  document.addEventListener("htmx:afterRequest", (event) => {
    if (event.detail.successful && event.detail.requestConfig.verb === "post") refresh();
  });

  setInterval(() => {
    const stale = !document.hidden && !document.querySelector("dialog.signs-in") && Date.now() - heard > LIMIT;
    notice.hidden = !stale;
    document.body.classList.toggle("is-stale", stale);
  }, 500);
  document.addEventListener("visibilitychange", () => {
    if (document.hidden) { rest(); return; }
    heard = Date.now();
    listen();
  });
  document.addEventListener("session-back", () => { heard = Date.now(); listen(); });
  listen();
})();
