// A session that has ended loses nothing: its person signs in over the page, then what was typed is sent.
"use strict";
(() => {
  const SESSION = "/sign-in/session";
  const template = document.getElementById("signs-in");
  const texts = template.dataset;
  let dialog, waiting; // the box and the promise that it keeps, while it is open
  let checked = null; // the form that may go now

  // A word about an act that did not get through; what was typed stays where it is.
  function say(text) {
    const notice = document.getElementById("unsent") ?? document.createElement("p");
    Object.assign(notice, { id: "unsent", className: "warning", textContent: text });
    notice.setAttribute("role", "alert");
    document.getElementById("content").prepend(notice);
    notice.scrollIntoView({ block: "nearest" });
  }

  function renew(session) {
    for (const field of document.querySelectorAll("input[name=_csrf]")) field.value = session.csrf;
  }

  // The session of this page's person, or null.
  async function present() {
    const answer = await fetch(SESSION, { headers: { accept: "application/json", "x-by-itself": "1" } });
    if (answer.status === 401) return null;
    if (!answer.ok) throw new Error(`${answer.status}`);
    const session = await answer.json();
    return session.name === texts.name ? session : null;
  }

  // True once this page's person may act; false where the box was closed.
  async function admitted(grave) {
    const session = await present();
    if (session && (session.fresh || !grave)) { renew(session); return true; }
    return (waiting ??= signsIn(session));
  }

  function signsIn(session) {
    dialog = template.content.firstElementChild.cloneNode(true);
    const form = dialog.querySelector("form"), errorText = dialog.querySelector("[role=alert]");
    for (const part of dialog.querySelectorAll("[data-when]")) part.hidden = part.dataset.when !== (session ? "again" : "over");
    document.body.append(dialog);
    dialog.showModal();
    return new Promise((done) => {
      const end = (fresh) => {
        removeEventListener("focus", look);
        dialog.remove();
        waiting = undefined;
        if (fresh) { renew(fresh); document.dispatchEvent(new Event("session-back")); }
        done(Boolean(fresh));
      };
      // Somebody may sign in by another tab, through the organisation's provider for one.
      const look = async () => {
        const other = await present().catch(() => null);
        if (other && (!session || other.fresh)) end(other);
      };
      addEventListener("focus", look);
      dialog.addEventListener("close", () => end(null));
      form.addEventListener("submit", async (event) => {
        event.preventDefault();
        const body = new URLSearchParams(new FormData(form));
        if (session) body.set("_csrf", session.csrf);
        try {
          const answer = await fetch(session ? "/sign-in/again" : "/sign-in", { method: "POST", body, headers: { accept: "text/html" } });
          if (answer.ok) { end(await answer.json()); return; }
          const page = new DOMParser().parseFromString(await answer.text(), "text/html");
          errorText.textContent = page.querySelector("main [role=alert]")?.textContent ?? texts.away;
        } catch {
          errorText.textContent = texts.away;
        }
        errorText.hidden = false;
        if (form.elements.code) form.elements.code.value = ""; // each is good once
        form.elements.password.select();
      });
    });
  }

  // Asks first, then presses the same button again. What is pressed twice meanwhile is sent once.
  async function ask(form, submitter) {
    if (form.dataset.asked) return;
    form.dataset.asked = "1";
    try {
      if (form.getAttribute("action") === "/sign-out" && !(await present())) { location.assign("/sign-in"); return; }
      if (!(await admitted("grave" in form.dataset))) return;
      checked = form;
      if (submitter) submitter.click(); // htmx takes the button's answer from the click
      else form.requestSubmit();
    } catch {
      say(texts.away);
    } finally {
      checked = null;
      delete form.dataset.asked;
    }
  }

  document.addEventListener("submit", (event) => {
    const form = event.target;
    if (event.defaultPrevented || form.method !== "post" || form === checked) return;
    event.preventDefault();
    ask(form, event.submitter);
  });
  document.addEventListener("htmx:confirm", (event) => {
    const { elt, triggeringEvent } = event.detail;
    if (!elt.matches("form") || elt === checked) return;
    event.preventDefault();
    ask(elt, triggeringEvent.submitter);
  });
  document.addEventListener("htmx:beforeSwap", (event) => {
    const { xhr } = event.detail;
    if (!xhr.getResponseHeader("content-type")?.includes("json")) return;
    event.detail.shouldSwap = false; // an answer for programs has no place in a page
    if (xhr.status === 401) admitted(false).catch(() => say(texts.away));
    else say(JSON.parse(xhr.responseText).detail ?? texts.away);
  });
  for (const name of ["htmx:sendError", "htmx:timeout"]) document.addEventListener(name, () => say(texts.away));

  // A page that follows the exchange has lost its stream: is it the session?
  document.addEventListener("session-asked", () => admitted(false).catch(() => {}));
})();
