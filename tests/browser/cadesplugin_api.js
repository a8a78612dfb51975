// A stand-in for CryptoPro's script. The test provides `signWithToken(base64, snils)`, and may set `window.plugin`.
// Unlike the real plug-in, it fails on any call that is out of order or starts before the previous one has ended.
"use strict";
(() => {
  const plugin = (window.plugin = { certificates: [], onToken: [], errors: {}, isMissing: false, signatures: 0, ...window.plugin });
  const hidden = new WeakMap(); // the state of each object
  let isCalling = false;

  function check(condition, message) {
    if (condition) return;
    console.error(`stand-in: ${message}`);
    throw { message };
  }

  const call = (action) => async (...args) => {
    check(plugin.isReady, "the promise `cadesplugin` was not awaited");
    check(!isCalling && !args.some((value) => value instanceof Promise), "a call was not awaited");
    isCalling = true;
    try {
      await new Promise((resolve) => setTimeout(resolve));
      return await action(...args);
    } finally {
      isCalling = false;
    }
  };

  function object({ state = {}, properties = {}, methods = {} }) {
    const result = {};
    for (const [name, read] of Object.entries(properties)) Object.defineProperty(result, name, { get: call(read) });
    for (const [name, method] of Object.entries(methods)) result[name] = call(method);
    hidden.set(result, state);
    return Object.freeze(result);
  }

  const day = (offset) => new Date(Date.now() + offset * 86400000).toISOString();
  const certificate = ({ subject, snils, from = -100, until = 100, hasKey = true }) => object({
    state: { snils },
    properties: {
      SubjectName: () => subject ?? Promise.reject({ message: "The data is invalid. (0x8007000D)" }),
      Thumbprint: () => JSON.stringify([subject, from, until]),
      ValidFromDate: () => day(from),
      ValidToDate: () => day(until),
    },
    methods: { HasPrivateKey: () => hasKey },
  });

  const CLASSES = {
    "CAdESCOM.Store": (state) => ({
      properties: {
        Certificates() {
          check(state.isOpen, "the store is closed");
          return object({
            properties: { Count: () => state.stored.length },
            methods: { Item: (number) => certificate(state.stored[number - 1]) },
          });
        },
      },
      methods: {
        Open(...args) {
          state.stored = { "2,My,2": plugin.certificates, 100: plugin.onToken }[args.join()];
          state.isOpen = Boolean(state.stored);
        },
        Close() { state.isOpen = false; },
      },
    }),
    "CAdESCOM.CPAttribute": (state) => ({
      methods: { propset_Name(name) { state.name = name; }, propset_Value(value) { state.value = value; } },
    }),
    "CAdESCOM.CPSigner": (state) => ({
      properties: {
        AuthenticatedAttributes2: () => object({ methods: { Add(item) { state.attribute = { ...hidden.get(item) }; } } }),
      },
      methods: { propset_Certificate(item) { state.snils = hidden.get(item).snils; } },
    }),
    "CAdESCOM.CadesSignedData": (state) => ({
      methods: {
        propset_ContentEncoding(encoding) { state.isBase64 = encoding === 1; },
        propset_Content(content) {
          check(state.isBase64, "the encoding must be set before the content");
          state.content = content;
        },
        async SignCades(signer, type, isDetached) {
          const { snils, attribute } = hidden.get(signer);
          check(state.content && snils, "the content or the certificate is missing");
          check(type === 1 && isDetached === true, "the signature must be a detached CAdES-BES");
          check(attribute?.name === 0 && attribute.value instanceof Date, "the signing time is missing");
          const message = plugin.errors[plugin.signatures]; // the error that follows this number of signatures
          delete plugin.errors[plugin.signatures];
          if (message === "exit") await new Promise(() => {});
          if (message) throw { message };
          plugin.signatures++;
          return (await window.signWithToken(state.content, snils)).replace(/.{64}/g, "$&\r\n");
        },
      },
    }),
  };

  const ready = new Promise((resolve, reject) => setTimeout(() => {
    plugin.isReady = !plugin.isMissing;
    if (plugin.isReady) resolve();
    else reject("Плагин недоступен");
  }));
  window.cadesplugin = Object.assign(ready, {
    CAPICOM_CURRENT_USER_STORE: 2,
    CAPICOM_MY_STORE: "My",
    CAPICOM_STORE_OPEN_MAXIMUM_ALLOWED: 2,
    CAPICOM_AUTHENTICATED_ATTRIBUTE_SIGNING_TIME: 0,
    CADESCOM_BASE64_TO_BINARY: 1,
    CADESCOM_CADES_BES: 1,
    CADESCOM_CONTAINER_STORE: 100,
    getLastError: (error) => error.message,
    CreateObjectAsync: call((name) => {
      const state = {};
      return object({ state, ...CLASSES[name](state) });
    }),
  });
})();
