// The demo's stand-in for CryptoPro's plug-in. It signs in the browser with a fictional doctor's ECDSA key, which
// the demo puts before this text as `DEMO_TOKEN`. The real REMD accepts no such signature.
(() => {
  "use strict";
  const { key, certificate, issuer, serial, snils, from, until } = DEMO_TOKEN;
  const bytesOf = (base64) => Array.from(atob(base64), (character) => character.charCodeAt(0));
  const hex = (text) => text.match(/../g).map((pair) => parseInt(pair, 16));

  // ---------------------------------------------------------------- DER
  function element(tag, ...parts) {
    const body = parts.flat(), size = body.length;
    return [tag, ...(size < 0x80 ? [size] : size < 0x100 ? [0x81, size] : [0x82, size >> 8, size & 0xff]), ...body];
  }
  const sequence = (...parts) => element(0x30, ...parts);
  const set = (...parts) => element(0x31, ...parts);
  const tagged = (...parts) => element(0xa0, ...parts);
  const oid = (encoded) => element(0x06, hex(encoded));
  function integer(bytes) {
    const digits = bytes.slice(bytes.findIndex(Boolean));
    return element(0x02, digits[0] & 0x80 ? [0] : [], digits);
  }

  // ---------------------------------------------------------------- a detached signature (RFC 5652)
  const DATA = oid("2a864886f70d010701"), SIGNED_DATA = oid("2a864886f70d010702");
  const CONTENT_TYPE = oid("2a864886f70d010903"), DIGEST = oid("2a864886f70d010904"), TIME = oid("2a864886f70d010905");
  const SHA256 = sequence(oid("608648016503040201")), ECDSA_SHA256 = sequence(oid("2a8648ce3d040302"));
  const ECDSA = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

  async function sign(file) {
    const digest = [...new Uint8Array(await crypto.subtle.digest("SHA-256", new Uint8Array(file)))];
    const time = `${new Date().toISOString().replace(/\D/g, "").slice(2, 14)}Z`;
    const attributes = [
      sequence(CONTENT_TYPE, set(DATA)),
      sequence(TIME, set(element(0x17, [...new TextEncoder().encode(time)]))),
      sequence(DIGEST, set(element(0x04, digest))),
    ];
    const privateKey = await crypto.subtle.importKey("pkcs8", new Uint8Array(bytesOf(key)), ECDSA, false, ["sign"]);
    const pair = [...new Uint8Array(await crypto.subtle.sign(ECDSA, privateKey, new Uint8Array(set(...attributes))))];
    const value = element(0x04, sequence(integer(pair.slice(0, 32)), integer(pair.slice(32))));
    const id = sequence(bytesOf(issuer), integer(hex(serial)));
    const signer = sequence(integer([1]), id, SHA256, tagged(...attributes), ECDSA_SHA256, value);
    const content = sequence(integer([1]), set(SHA256), sequence(DATA), tagged(bytesOf(certificate)), set(signer));
    return btoa(String.fromCharCode(...sequence(SIGNED_DATA, tagged(content))));
  }

  // ---------------------------------------------------------------- the calls of the signing page
  const ignore = () => {};
  const own = { SubjectName: `CN=Demo, SNILS=${snils}`, ValidFromDate: from, ValidToDate: until, HasPrivateKey: () => true };
  const CLASSES = {
    "CAdESCOM.Store": { Open: ignore, Close: ignore, Certificates: { Count: 1, Item: () => own } },
    "CAdESCOM.CPAttribute": { propset_Name: ignore, propset_Value: ignore },
    "CAdESCOM.CPSigner": { propset_Certificate: ignore, AuthenticatedAttributes2: { Add: ignore } },
    "CAdESCOM.CadesSignedData": {
      propset_ContentEncoding: ignore,
      propset_Content(base64) { this.file = bytesOf(base64); },
      SignCades() { return sign(this.file); },
    },
  };
  window.cadesplugin = Object.assign(Promise.resolve(), { CreateObjectAsync: async (name) => ({ ...CLASSES[name] }) });
})();
