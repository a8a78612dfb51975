// Preserves form input when the session expires. Every POST form is intercepted and the session is checked first.
// If necessary, the user signs in again in a dialog, and then the form is submitted.
"use strict";
(() => {
  const SESSION_URL = "/sign-in/session";
  const dialogTemplate = document.getElementById("sign-in-dialog");
  const { name: username, offlineMessage } = dialogTemplate.dataset;
  let pendingSignIn; // the result of the sign-in dialog while it is open
  let approvedForm = null; // the form that has passed the session check and must not be intercepted again

  // Report that a form could not be submitted. Its input stays on the page.
  function showSubmitError(message) {
    const warning = document.getElementById("submit-error") ?? document.createElement("p");
    Object.assign(warning, { id: "submit-error", className: "warning", textContent: message });
    warning.setAttribute("role", "alert");
    document.getElementById("content").prepend(warning);
    warning.scrollIntoView({ block: "nearest" });
  }

  function updateCsrfTokens(session) {
    for (const field of document.querySelectorAll("input[name=_csrf]")) field.value = session.csrf;
  }

  // Return the current session, or null if it has expired or belongs to a different user than the page does.
  async function fetchSession() {
    const response = await fetch(SESSION_URL, { headers: { accept: "application/json", "x-by-itself": "1" } });
    if (response.status === 401) return null;
    if (!response.ok) throw new Error(`${response.status}`);
    const session = await response.json();
    return session.name === username ? session : null;
  }

  // Return true as soon as the user has a valid session, or false if the user closes the sign-in dialog.
  async function ensureSession(requireRecentSignIn) {
    const session = await fetchSession();
    if (session && (session.fresh || !requireRecentSignIn)) { updateCsrfTokens(session); return true; }
    return (pendingSignIn ??= showSignInDialog(session));
  }

  // Prompt the user to sign in, or to reauthenticate if `session` is still valid. Resolve to true on success.
  function showSignInDialog(session) {
    const dialog = dialogTemplate.content.firstElementChild.cloneNode(true);
    const form = dialog.querySelector("form");
    const errorText = dialog.querySelector("[role=alert]");
    const mode = session ? "reauthenticate" : "expired";
    for (const element of dialog.querySelectorAll("[data-mode]")) element.hidden = element.dataset.mode !== mode;
    document.body.append(dialog);
    dialog.showModal();
    return new Promise((resolve) => {
      const finish = (newSession) => {
        removeEventListener("focus", checkForSignInElsewhere);
        dialog.remove();
        pendingSignIn = undefined;
        if (newSession) { updateCsrfTokens(newSession); document.dispatchEvent(new Event("session-restored")); }
        resolve(Boolean(newSession));
      };
      // The user may sign in from another tab, for example through the organization's identity provider.
      const checkForSignInElsewhere = async () => {
        const newSession = await fetchSession().catch(() => null);
        if (newSession && (!session || newSession.fresh)) finish(newSession);
      };
      addEventListener("focus", checkForSignInElsewhere);
      dialog.addEventListener("close", () => finish(null));
      form.addEventListener("submit", async (event) => {
        event.preventDefault();
        const body = new URLSearchParams(new FormData(form));
        if (session) body.set("_csrf", session.csrf);
        try {
          const url = session ? "/sign-in/again" : "/sign-in";
          const response = await fetch(url, { method: "POST", body, headers: { accept: "text/html" } });
          if (response.ok) { finish(await response.json()); return; } // the form redirects to SESSION_URL
          const errorPage = new DOMParser().parseFromString(await response.text(), "text/html");
          errorText.textContent = errorPage.querySelector("main [role=alert]")?.textContent ?? offlineMessage;
        } catch {
          errorText.textContent = offlineMessage;
        }
        errorText.hidden = false;
        if (form.elements.code) form.elements.code.value = ""; // a one-time code cannot be used again
        form.elements.password.select();
      });
    });
  }

  // Check the session, and then submit the form with the same button. Repeated clicks during the check are ignored.
  async function submitWithSession(form, submitter) {
    if (form.dataset.pending) return;
    form.dataset.pending = "1";
    try {
      if (form.getAttribute("action") === "/sign-out" && !(await fetchSession())) { location.assign("/sign-in/openid/leave"); return; }
      if (!(await ensureSession("sensitive" in form.dataset))) return;
      approvedForm = form;
      if (submitter) submitter.click(); // htmx reads the button's name and value from the click event
      else form.requestSubmit();
    } catch {
      showSubmitError(offlineMessage);
    } finally {
      approvedForm = null;
      delete form.dataset.pending;
    }
  }

  document.addEventListener("submit", (event) => {
    const form = event.target;
    if (event.defaultPrevented || form.method !== "post" || form === approvedForm) return;
    event.preventDefault();
    submitWithSession(form, event.submitter);
  });
  document.addEventListener("htmx:confirm", (event) => {
    const { elt: element, triggeringEvent } = event.detail;
    if (!element.matches("form") || element === approvedForm) return;
    event.preventDefault();
    submitWithSession(element, triggeringEvent.submitter);
  });
  document.addEventListener("htmx:beforeSwap", (event) => {
    const { xhr } = event.detail;
    if (!xhr.getResponseHeader("content-type")?.includes("json")) return;
    event.detail.shouldSwap = false; // a JSON error response must not be inserted into the page
    if (xhr.status === 401) ensureSession(false).catch(() => showSubmitError(offlineMessage));
    else showSubmitError(JSON.parse(xhr.responseText).detail ?? offlineMessage);
  });
  for (const eventName of ["htmx:sendError", "htmx:timeout"]) {
    document.addEventListener(eventName, () => showSubmitError(offlineMessage));
  }

  // live.js dispatches this event when its stream is rejected, which may mean that the session has expired.
  document.addEventListener("session-check", () => ensureSession(false).catch(() => {}));
})();
