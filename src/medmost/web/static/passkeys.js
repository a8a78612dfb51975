// WebAuthn passkeys. The credential is submitted as JSON in a form field. At sign-in, it replaces the one-time code.
"use strict";
(() => {
  // The stylesheet hides the passkey buttons if the browser does not support this API.
  if (!window.PublicKeyCredential?.parseRequestOptionsFromJSON) document.documentElement.dataset.passkeys = "none";

  async function fetchOptions(path) {
    const response = await fetch(path, { headers: { accept: "application/json" } });
    if (!response.ok) throw new Error(`${response.status}`);
    return (await response.json()).publicKey;
  }

  // The WebAuthn ceremonies, by the value of the button's data-passkey attribute.
  const CEREMONIES = {
    async authenticate() {
      const publicKey = PublicKeyCredential.parseRequestOptionsFromJSON(await fetchOptions("/sign-in/passkey"));
      return navigator.credentials.get({ publicKey });
    },
    async register() {
      const publicKey = PublicKeyCredential.parseCreationOptionsFromJSON(await fetchOptions("/own/passkey"));
      return navigator.credentials.create({ publicKey });
    },
  };

  document.addEventListener("click", async (event) => {
    const button = event.target.closest?.("button[data-passkey]");
    if (!button) return;
    const { form, dataset } = button;
    const credentialField = form.elements[dataset.field];
    for (const name of ["password", "new", "name"]) if (form.elements[name]?.reportValidity() === false) return;
    button.disabled = true;
    try {
      credentialField.value = JSON.stringify(await CEREMONIES[dataset.passkey]());
      form.requestSubmit();
    } catch {
      // The user canceled the browser's prompt or has no passkey available. A one-time code can still be entered.
    } finally {
      button.disabled = false;
    }
  });
})();
