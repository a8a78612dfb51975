// Open the current address of a section of the manual that has moved. The server cannot redirect, because a
// browser does not send it the anchor. The documentation site uses this script too.
"use strict";
(() => {
  const addresses = Object.entries(JSON.parse(document.currentScript.dataset.addresses));
  function follow() {
    for (const [anchor, address] of addresses) {
      if (location.hash === `#${encodeURIComponent(anchor)}`) location.replace(address);
    }
  }
  follow();
  addEventListener("hashchange", follow);
})();
