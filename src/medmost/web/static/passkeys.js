// A passkey in place of a typed code: what it answers goes where the code would stand.
"use strict";
(() => {
  // An old browser shows no button that it could not serve.
  if (!window.PublicKeyCredential?.parseRequestOptionsFromJSON) document.documentElement.dataset.passkeys = "none";

  async function options(path) {
    const answer = await fetch(path, { headers: { accept: "application/json" } });
    if (!answer.ok) throw new Error(`${answer.status}`);
    return (await answer.json()).publicKey;
  }

  const ACTS = {
    async sign() {
      const publicKey = PublicKeyCredential.parseRequestOptionsFromJSON(await options("/sign-in/passkey"));
      return navigator.credentials.get({ publicKey });
    },
    async make() {
      const publicKey = PublicKeyCredential.parseCreationOptionsFromJSON(await options("/own/passkey"));
      return navigator.credentials.create({ publicKey });
    },
  };

  document.addEventListener("click", async (event) => {
    const button = event.target.closest?.("button[data-passkey]");
    if (!button) return;
    const { form, dataset } = button, field = form.elements[dataset.field];
    for (const name of ["password", "new", "name"]) if (form.elements[name]?.reportValidity() === false) return;
    button.disabled = true;
    try {
      field.value = JSON.stringify(await ACTS[dataset.passkey]());
      form.requestSubmit();
    } catch {
      // the person has closed the browser's question, or has no key at hand: a code still does
    } finally {
      button.disabled = false;
    }
  });
})();
