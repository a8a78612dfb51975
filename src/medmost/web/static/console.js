// Behavior shared by all console pages: menu counts, banners, filter forms and keyboard shortcuts.
"use strict";
(() => {
  const COUNTS_INTERVAL_MS = 15000;
  let sessionExpired = false;

  // Display outages, safety stops and pauses as banners. The title and the icon show them in a background tab too.
  const pageTitle = document.title;
  const icon = document.querySelector("link[rel=icon]");
  const defaultIconUrl = icon.href;
  function showSyncStatus({ tone, word: titlePrefix, banners }) {
    const container = document.getElementById("banners");
    const updated = document.createElement("template");
    updated.innerHTML = banners;
    // Replacing unchanged banners would make a screen reader announce them again.
    if (updated.content.textContent.trim() !== container.textContent.trim()) container.replaceChildren(updated.content);
    document.title = titlePrefix ? `${titlePrefix} · ${pageTitle}` : pageTitle;
    icon.href = tone ? `/static/icon-${tone}.svg` : defaultIconUrl;
  }

  async function refreshCounts() {
    if (document.hidden || sessionExpired) return;
    try {
      const response = await fetch("/counts", { headers: { accept: "application/json" } });
      sessionExpired = response.status === 401; // polling resumes after the user signs in again
      if (!response.ok) return;
      const counts = await response.json();
      for (const badge of document.querySelectorAll("[data-count]")) {
        const count = counts[badge.dataset.count];
        badge.textContent = count ? String(count) : "";
      }
      showSyncStatus(counts.exchange);
    } catch {
      // The server is unreachable. The menu keeps its previous counts, and live.js displays the warning.
    }
  }
  if (document.getElementById("menu")) {
    refreshCounts();
    setInterval(refreshCounts, COUNTS_INTERVAL_MS);
    document.addEventListener("counts-changed", refreshCounts);
    document.addEventListener("visibilitychange", refreshCounts);
    document.addEventListener("session-restored", () => { sessionExpired = false; refreshCounts(); });
  }

  // Submit a filter form when one of its values changes, and handle the "Select all" checkbox.
  document.addEventListener("change", (event) => {
    const form = event.target.closest("form.filters[data-auto-submit]");
    if (form) form.requestSubmit();
    const selectAll = event.target.closest("[data-select-all]");
    if (!selectAll) return;
    for (const checkbox of selectAll.closest("form, table").querySelectorAll("input[name=id]")) {
      checkbox.checked = selectAll.checked;
    }
  });

  // Omit empty filters from the URL, so that it is short enough to share.
  document.addEventListener("formdata", (event) => {
    if (!event.target.matches("form.filters[method=get]")) return;
    for (const [name, value] of [...event.formData]) if (!value) event.formData.delete(name);
  });

  // Typing a custom value for a conflict selects the option "Enter another value".
  document.addEventListener("input", (event) => {
    if (!event.target.matches("form.decision-form [name=value]")) return;
    const customValueOption = event.target.form.querySelector("[name=answer][value=set]");
    if (customValueOption) customValueOption.checked = true;
  });

  // Enter or a shortcut can select a button inside a closed dialog. Open the dialog instead, because it has a warning.
  // While a dialog is open, only its own button submits the form, because the others do something else.
  document.addEventListener("submit", (event) => {
    const submitter = event.submitter ?? event.target.querySelector("button:not([type=button])");
    const openDialog = event.target.querySelector(".popover-dialog:popover-open");
    const dialog = openDialog ?? submitter?.closest(".popover-dialog:not(:popover-open)");
    if (!dialog || openDialog?.contains(event.submitter)) return;
    event.preventDefault();
    event.stopPropagation();
    if (openDialog) openDialog.querySelector("button:not([type=button])").focus();
    else dialog.showPopover();
  }, true);

  // Remove a temporary element, such as an undo button, when it expires.
  for (const element of document.querySelectorAll("[data-expires-in-seconds]")) {
    setTimeout(() => element.remove(), element.dataset.expiresInSeconds * 1000);
  }

  document.addEventListener("click", (event) => {
    if (event.target.closest?.("[data-print]")) print();
  });

  // Keyboard shortcuts: j and k move between rows, g followed by a letter opens a page, and a digit chooses an option.
  const PAGE_SHORTCUTS = {
    o: "/", t: "/tasks", n: `/tasks?next=${location.pathname.split("/")[2] ?? ""}`, c: "/tasks?cause=conflict",
    w: "/tasks?cause=held", d: "/tasks?cause=dead", s: "/stages", j: "/journal",
  };
  const ROW_SELECTOR = "tbody tr, article.entry";
  let awaitingPageKey = false; // true after g is pressed

  function rowLinks() {
    return [...document.querySelectorAll("main tbody th a, main article.entry h2 a")];
  }

  function focusedRow() {
    return document.activeElement?.closest?.(ROW_SELECTOR);
  }

  function moveFocus(step) {
    const links = rowLinks();
    const index = links.findIndex((link) => link.closest(ROW_SELECTOR) === focusedRow());
    links[Math.min(Math.max(index + step, 0), links.length - 1)]?.focus();
  }

  function decisionButtons(row) {
    return [...(row?.querySelectorAll("button[name=answer], button[name=verdict]") ?? [])];
  }

  // Click a decision button by its 1-based number, and move the focus to the next row. Use the focused row, or the
  // first row with such buttons if no row has the focus. Return false if the button does not exist.
  function clickDecision(number) {
    const links = rowLinks();
    const rows = links.map((link) => link.closest(ROW_SELECTOR));
    const row = focusedRow() ?? rows.find((candidate) => decisionButtons(candidate).length);
    const button = decisionButtons(row)[number - 1];
    if (!button) return false;
    // A shortcut never confirms a warning, because it is often pressed repeatedly.
    const dialog = button.closest(".popover-dialog");
    if (dialog) {
      row.querySelector(`[popovertarget="${dialog.id}"]`).focus();
      dialog.showPopover();
      return true;
    }
    const index = rows.indexOf(row);
    button.click();
    (links[index + 1] ?? links[index]).focus();
    return true;
  }

  // Return the key's character in the English layout, so that shortcuts work with a Russian layout or Caps Lock.
  function normalizeKey({ key = "", code = "" }) {
    if (/^[^\x00-\x7f]$/.test(key) && code.startsWith("Key")) return code[3].toLowerCase();
    if (code === "Slash" && ".,".includes(key)) return key === "." ? "/" : "?";
    return key.length === 1 ? key.toLowerCase() : key;
  }

  document.addEventListener("keydown", (event) => {
    const isTyping = event.target.closest?.("input:not([type=radio], [type=checkbox]), textarea, select, dialog[open]");
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      (event.target.closest("form") || document.querySelector("form.decision-form"))?.requestSubmit();
      return;
    }
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    const key = normalizeKey(event);
    if (awaitingPageKey) {
      awaitingPageKey = false;
      const path = PAGE_SHORTCUTS[key];
      if (path && document.querySelector(`.menu a[href="${path.split("?")[0]}"]`)) location.assign(path);
      return;
    }
    const radio = document.querySelectorAll("form.decision-form input[type=radio]")[Number(key) - 1];
    if (key === "g") awaitingPageKey = true;
    else if (key === "j") moveFocus(1);
    else if (key === "k") moveFocus(-1);
    else if (key === "?") document.getElementById("shortcuts")?.showModal();
    else if (key === "/" && document.getElementById("search-input")) document.getElementById("search-input").focus();
    else if (radio) { radio.checked = true; radio.focus(); }
    else if (!clickDecision(Number(key))) return;
    event.preventDefault();
  });
})();
