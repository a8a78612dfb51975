// The doctor's list of documents, and signing with CryptoPro's browser plug-in. The server verifies every signature
// as it does an uploaded one. Each call to the plug-in, including each read of a property, is asynchronous.
"use strict";
(() => {
  const byId = (id) => document.getElementById(id);
  const rows = () => [...document.querySelectorAll("[data-document]")];
  const checkboxOf = (row) => row.querySelector("input[name=id]");
  const textOf = (row) => row.querySelector("details");
  const selectedRows = () => rows().filter((row) => checkboxOf(row).checked);
  const areAllOpen = () => rows().every((row) => textOf(row).open);
  const bar = byId("signing-bar"); // absent unless the installation has the vendor's script
  const unsent = new Map(); // signatures in base64, by document ID, until the server has responded to them
  let certificates = [];
  let isBusy = false;

  // ---------------------------------------------------------------- the list
  function updateControls() {
    const selected = selectedRows().length, total = rows().length;
    for (const element of document.querySelectorAll("[data-for-documents]")) element.hidden = !total;
    if (!total) return;
    Object.assign(byId("select-all"), { checked: selected === total, indeterminate: selected > 0 && selected < total });
    const { open, close } = byId("open-all").dataset;
    byId("open-all").textContent = areAllOpen() ? close : open;
    if (!bar?.isConnected) return;
    byId("selected-count").textContent = `(${selected})`;
    byId("sign").disabled = isBusy || !certificates.length || !(selected || unsent.size);
    byId("certificate").disabled = isBusy || !certificates.length;
  }

  document.addEventListener("change", ({ target }) => {
    if (target.id === "select-all") for (const row of rows()) checkboxOf(row).checked = target.checked;
    updateControls();
  });
  document.addEventListener("click", ({ target }) => {
    if (target.id !== "open-all") return;
    const open = !areAllOpen();
    for (const row of rows()) textOf(row).open = open;
  });
  document.addEventListener("toggle", updateControls, true);
  updateControls();
  history.replaceState(null, "", location.href); // so that a reload does not repeat an upload
  if (!bar) return;

  // Display the server's new list. A document stays selected only if the doctor has seen and selected the same file.
  function refresh(html) {
    const previous = new Map(rows().map((row) => [row.dataset.digest, row]));
    const page = new DOMParser().parseFromString(html, "text/html");
    for (const part of page.querySelectorAll("[data-refreshed]")) byId(part.id).replaceWith(part);
    for (const row of rows()) {
      const known = previous.get(row.dataset.digest);
      checkboxOf(row).checked = Boolean(known && checkboxOf(known).checked);
      if (known) textOf(row).open = textOf(known).open;
    }
    document.dispatchEvent(new Event("counts-changed"));
  }

  // ---------------------------------------------------------------- failures
  const text = (name) => byId("signing-texts").content.querySelector(`[data-text=${name}]`).textContent;

  class Failure extends Error {
    constructor(reason, detail = "") {
      super(`${text(reason)} ${detail}`.trim());
      this.reason = reason;
    }
  }

  const PIN_ERRORS = /0x(8010006[BCE]|800704C7)/i; // wrong, blocked or canceled
  const TOKEN_ERRORS = /0x(80100069|8010000C|80100017|8010002E|80090016|80090019)/i; // no card, reader or key

  function asFailure(error) {
    if (error instanceof Failure) return error;
    const message = String(window.cadesplugin?.getLastError?.(error) ?? error?.message ?? error);
    if (PIN_ERRORS.test(message)) return new Failure("pin");
    return TOKEN_ERRORS.test(message) ? new Failure("token") : new Failure("plugin", message);
  }

  function report({ reason, message }) {
    const alerts = byId("signing-alerts");
    if ([...alerts.children].some((shown) => shown.textContent === message)) return;
    const warning = Object.assign(document.createElement("p"), { className: "warning", textContent: message });
    warning.dataset.failure = reason;
    alerts.append(warning);
    if (reason === "session") document.dispatchEvent(new Event("session-check")); // session.js asks for the password
  }

  // Run one action of the doctor. The list cannot be changed meanwhile.
  async function perform(action) {
    if (isBusy) return;
    isBusy = byId("signing-documents").inert = true;
    updateControls();
    await action();
    isBusy = byId("signing-documents").inert = false;
    byId("signing-progress").textContent = "";
    updateControls();
    scrollTo(0, 0); // to the results
  }

  // ---------------------------------------------------------------- the server
  const OUTDATED_CODES = ["MM-DOC-CHANGED", "MM-DOC-GONE", "MM-DOC-CONSENT"];

  // Return the body of a response as a Blob, or null if the requested document is no longer offered for signing.
  async function request(url, options = {}) {
    let response, body;
    try {
      response = await fetch(url, { ...options, headers: { "accept-language": document.documentElement.lang } });
      body = await response.blob();
    } catch {
      throw new Failure("offline");
    }
    if (response.ok) return body;
    if (response.status === 401) throw new Failure("session");
    if (response.status >= 500 || !body.type.includes("json")) throw new Failure("offline");
    const { code, detail } = JSON.parse(await body.text());
    if (OUTDATED_CODES.includes(code)) return null;
    throw new Failure("server", detail);
  }

  // Return the CSRF token. The doctor, or another user, may have signed in again in another tab.
  async function csrfToken() {
    const session = JSON.parse(await (await request("/sign-in/session")).text());
    if (session.name !== byId("sign-in-dialog").dataset.name) throw new Failure("session");
    return session.csrf;
  }

  // Return a document's file in base64, or null if it is not the file that the page displays.
  async function displayedFile(row) {
    const file = await request(`/signing/file?id=${row.dataset.document}`);
    if (!file) return null;
    const bytes = new Uint8Array(await file.arrayBuffer());
    const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
    const digest = Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
    return digest === row.dataset.digest ? btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")) : null;
  }

  // Upload the signatures that have been made, if any, and display the current list.
  async function send() {
    const body = new FormData();
    body.set("_csrf", await csrfToken());
    for (const [id, signature] of unsent) body.append("signature", new Blob([signature]), `${id}.xml.sig`);
    const page = await request("/signing", unsent.size ? { method: "POST", body } : {});
    unsent.clear();
    refresh(await page.text());
  }

  // ---------------------------------------------------------------- the plug-in
  async function loadPlugin() {
    if (!window.isSecureContext) throw new Failure("insecure");
    window.cadesplugin_skip_extension_install = true; // the page explains a missing extension itself
    try {
      await new Promise((onload, onerror) => {
        document.head.append(Object.assign(document.createElement("script"), { src: "/signing/cadesplugin_api.js", onload, onerror }));
      });
      await window.cadesplugin.then(() => {}); // it is rejected if the extension does not respond
    } catch {
      throw new Failure("no-plugin");
    }
  }

  // If the plug-in's native program exits, its calls never end. A call can also wait for the PIN, so the finished
  // signatures are uploaded long before the page gives up.
  async function inTime(call) {
    const pending = Symbol();
    const within = (seconds) => Promise.race([call, new Promise((resolve) => setTimeout(resolve, seconds * 1000, pending))]);
    if ((await within(5)) === pending && unsent.size) await send().catch(() => {}); // a later upload reports the error
    if ((await within(120)) === pending) throw new Failure("stopped");
    return call;
  }

  // Return an attribute of a distinguished name, in which a quoted value has doubled quotes.
  function attribute(name, keys) {
    const [, quoted, plain] = name.match(new RegExp(`(?:^|, ?)(?:${keys})=(?:"((?:[^"]|"")*)"|([^,]*))`, "i")) ?? [];
    return quoted?.replaceAll('""', '"') ?? plain ?? "";
  }

  // Return a certificate's label, or null unless it is the doctor's, is valid now and has a private key.
  async function labelOf(certificate) {
    const subject = await certificate.SubjectName;
    const snils = attribute(subject, "СНИЛС|SNILS|(?:OID\\.)?1\\.2\\.643\\.100\\.3");
    if (snils.replace(/\D/g, "") !== bar.dataset.snils) return null;
    const from = new Date(await certificate.ValidFromDate), until = new Date(await certificate.ValidToDate);
    if (from > Date.now() || until < Date.now() || !(await certificate.HasPrivateKey())) return null;
    const names = new Set([attribute(subject, "CN"), attribute(subject, "O")].filter(Boolean));
    return [...names, `${text("until")} ${until.toLocaleDateString("ru")}`].join(" · ");
  }

  // A certificate can be in the personal store, on a token or in both. A store that is empty may fail to open.
  async function findCertificates() {
    const personal = [cadesplugin.CAPICOM_CURRENT_USER_STORE, cadesplugin.CAPICOM_MY_STORE, cadesplugin.CAPICOM_STORE_OPEN_MAXIMUM_ALLOWED];
    const found = new Map(), errors = [];
    for (const location of [[cadesplugin.CADESCOM_CONTAINER_STORE], personal]) {
      try {
        for (const item of await certificatesIn(location)) found.set(item.id, item);
      } catch (error) {
        if (errors.push(error) === 2) throw error;
      }
    }
    return [...found.values()];
  }

  async function certificatesIn(location) {
    const store = await cadesplugin.CreateObjectAsync("CAdESCOM.Store");
    await store.Open(...location);
    const stored = await store.Certificates, count = await stored.Count, found = [];
    for (let number = 1; number <= count; number++) {
      const certificate = await stored.Item(number);
      const label = await labelOf(certificate).catch(() => null); // an unreadable certificate does not hide the others
      if (label) found.push({ certificate, label, id: (await certificate.Thumbprint) ?? label });
    }
    await store.Close();
    return found;
  }

  async function listCertificates() {
    try {
      certificates = await inTime(findCertificates());
      if (!certificates.length) throw new Failure("no-certificate");
    } catch (error) {
      const failure = asFailure(error);
      report(["pin", "token"].includes(failure.reason) ? new Failure("no-certificate") : failure);
    }
    byId("search-again").hidden = certificates.length > 0;
    const options = certificates.map(({ label }, index) => new Option(label, index));
    byId("certificate").replaceChildren(...(options.length === 1 ? [] : [new Option(text("choose"), "")]), ...options);
  }

  // One signer serves a whole batch, so that the plug-in can keep the key open instead of asking for the PIN again.
  async function createSigner(certificate) {
    const time = await cadesplugin.CreateObjectAsync("CAdESCOM.CPAttribute");
    await time.propset_Name(cadesplugin.CAPICOM_AUTHENTICATED_ATTRIBUTE_SIGNING_TIME);
    await time.propset_Value(new Date());
    const signer = await cadesplugin.CreateObjectAsync("CAdESCOM.CPSigner");
    await signer.propset_Certificate(certificate);
    await (await signer.AuthenticatedAttributes2).Add(time);
    return signer;
  }

  async function detachedSignature(signer, base64) {
    const data = await cadesplugin.CreateObjectAsync("CAdESCOM.CadesSignedData");
    await data.propset_ContentEncoding(cadesplugin.CADESCOM_BASE64_TO_BINARY); // it must be set before the content
    await data.propset_Content(base64);
    return data.SignCades(signer, cadesplugin.CADESCOM_CADES_BES, true);
  }

  async function signRows(selected, certificate) {
    await csrfToken(); // do not ask for the PIN if the session has ended
    const signer = await inTime(createSigner(certificate));
    for (const [index, row] of selected.entries()) {
      byId("signing-progress").textContent = `${text("progress")} ${index + 1} / ${selected.length}`;
      const file = await displayedFile(row);
      if (file) unsent.set(row.dataset.document, await inTime(detachedSignature(signer, file)));
      else report(new Failure("changed", checkboxOf(row).getAttribute("aria-label")));
    }
  }

  const reportError = (error) => report(asFailure(error));

  byId("sign").addEventListener("click", () => {
    if (!byId("certificate").reportValidity()) return;
    const { certificate } = certificates[byId("certificate").value];
    const selected = selectedRows();
    for (const row of rows()) if (!selected.includes(row)) unsent.delete(row.dataset.document);
    byId("signing-alerts").replaceChildren();
    perform(async () => {
      await signRows(selected.filter((row) => !unsent.has(row.dataset.document)), certificate).catch(reportError);
      await send().catch(reportError); // also after a failure, so that the earlier signatures are kept
    });
  });
  byId("search-again").addEventListener("click", () => {
    byId("signing-alerts").replaceChildren();
    listCertificates().then(updateControls);
  });
  document.addEventListener("session-restored", () => {
    document.querySelector("[data-failure=session]")?.remove();
    if (unsent.size) perform(() => send().catch(reportError));
  });
  addEventListener("beforeunload", (event) => {
    if (unsent.size) event.preventDefault();
  });

  loadPlugin().then(listCertificates, (failure) => {
    report(failure);
    bar.remove();
    byId("other-program").open = true;
  }).then(updateControls);
})();
