// Live updates through server-sent events, for the overview, the tasks and the record page.
//
// The overview's stream contains HTML fragments. The other streams contain a fingerprint of the page's data, and the
// page is fetched again when the fingerprint changes. Only a visible tab stays connected, because browsers allow six
// connections to one host and a user may open more tabs than that.
"use strict";
(() => {
  const STALE_AFTER_MS = 6500; // the server sends an event every two seconds, so three events were missed
  const RECONNECT_DELAY_MS = 3000;
  const main = document.querySelector("[data-events-url]");
  const staleWarning = document.getElementById("stale");
  let source;
  let fingerprint = main.dataset.fingerprint;
  let lastEventAt = Date.now();

  function isSignInDialogOpen() {
    return Boolean(document.querySelector("dialog.sign-in-dialog"));
  }

  function currentHealth() {
    return document.querySelector("[data-health]")?.dataset.health;
  }

  function connect() {
    if (document.hidden || source || isSignInDialogOpen()) return;
    source = new EventSource(main.dataset.eventsUrl);
    source.addEventListener("error", (event) => {
      if (event.target.readyState === EventSource.CLOSED) handleRejection();
    });
    source.addEventListener("mark", (event) => {
      lastEventAt = Date.now();
      if (event.data !== fingerprint) { fingerprint = event.data; refresh(); }
    });
    for (const part of document.querySelectorAll("[data-part]")) {
      source.addEventListener(part.dataset.part, (event) => {
        const previousHealth = currentHealth();
        lastEventAt = Date.now();
        morph(part, event.data, "innerHTML");
        // The banners depend on the health, and they are fetched together with the counts.
        if (currentHealth() !== previousHealth) document.dispatchEvent(new Event("counts-changed"));
      });
    }
  }

  function disconnect() {
    source?.close();
    source = undefined;
  }

  // A request was rejected because the session has expired or a proxy cannot reach the server. EventSource does not
  // reconnect after an error response, so have session.js check the session, and then reconnect.
  function handleRejection() {
    disconnect();
    document.dispatchEvent(new Event("session-check"));
    setTimeout(connect, RECONNECT_DELAY_MS);
  }

  function morph(element, replacement, morphStyle) {
    Idiomorph.morph(element, replacement, { morphStyle, ignoreActiveValue: true });
    htmx.process(element);
  }

  // Fetch the page again and update its parts, preserving the user's focus, selection and input.
  async function refresh() {
    try {
      const response = await fetch(location.href, { headers: { accept: "text/html", "x-by-itself": "1" } });
      if (response.redirected) { handleRejection(); return; }
      document.dispatchEvent(new Event("counts-changed"));
      const newPage = new DOMParser().parseFromString(await response.text(), "text/html");
      updateSingleRecordActions(newPage);
      for (const part of document.querySelectorAll("[data-part]")) {
        const newPart = newPage.querySelector(`[data-part="${part.dataset.part}"]`);
        // A task that has closed has no table.
        if (part.matches("tbody") && response.ok) mergeRows(part, newPart ?? document.createElement("tbody"));
        else if (newPart) morph(part, newPart, "outerHTML");
      }
      // Each decision changes the number of similar conflicts, so update it even in the rows that mergeRows skips.
      for (const count of document.querySelectorAll("[data-similar-count]")) {
        const newCount = newPage.querySelector(`[data-similar-count="${count.dataset.similarCount}"]`);
        if (newCount) count.textContent = newCount.textContent;
        else count.closest("form").remove();
      }
      // An empty list has no table to merge the new rows into.
      if (newPage.querySelector("tbody[data-part]") && !document.querySelector("tbody[data-part]")) location.reload();
    } catch {
      // The server is unreachable. The timer below warns that the page may be out of date.
    }
  }

  // The actions of a task with one record apply only to that record. If another arrives, replace them with those of
  // the new page, and leave the rows to mergeRows.
  function updateSingleRecordActions(newPage) {
    const tbody = document.querySelector(".single-record tbody");
    const newRows = [...newPage.querySelectorAll("#records tbody tr")];
    if (!tbody || (newRows.length < 2 && newRows.every((row) => document.getElementById(row.id)))) return;
    const focused = document.activeElement;
    const records = document.importNode(newPage.getElementById("records"), true);
    records.querySelector("tbody").replaceWith(tbody);
    document.getElementById("records").replaceWith(records);
    focused?.focus();
  }

  // Update a table without moving its rows, so that the user does not click the wrong one. New rows are appended, and
  // a row that has left the list stays in position and is marked. Focused and selected rows are not updated.
  function mergeRows(tbody, newTbody) {
    const unmatchedRows = new Map([...tbody.rows].map((row) => [row.id, row]));
    for (const newRow of [...newTbody.rows]) {
      const row = unmatchedRows.get(newRow.id);
      unmatchedRows.delete(newRow.id);
      if (!row) {
        tbody.append(newRow);
        htmx.process(newRow);
      } else if (!row.contains(document.activeElement) && !row.querySelector("input:checked")) {
        morph(row, newRow, "outerHTML");
      }
    }
    for (const row of unmatchedRows.values()) {
      if (row.matches(".done, .failed, .removed")) continue;
      if (row.dataset.rowUrl) { htmx.ajax("GET", row.dataset.rowUrl, { target: row, swap: "outerHTML" }); continue; }
      row.classList.add("removed");
      for (const control of row.querySelectorAll("input, button")) { control.checked = false; control.disabled = true; }
    }
  }

  document.addEventListener("htmx:afterRequest", (event) => {
    if (event.detail.successful && event.detail.requestConfig.verb === "post") refresh();
  });

  setInterval(() => {
    const isStale = !document.hidden && !isSignInDialogOpen() && Date.now() - lastEventAt > STALE_AFTER_MS;
    staleWarning.hidden = !isStale;
    document.body.classList.toggle("is-stale", isStale);
  }, 500);
  document.addEventListener("visibilitychange", () => {
    if (document.hidden) { disconnect(); return; }
    lastEventAt = Date.now();
    connect();
  });
  document.addEventListener("session-restored", () => { lastEventAt = Date.now(); connect(); });
  connect();
})();
