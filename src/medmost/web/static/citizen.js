// End a citizen's session if Back or Forward leads here from another site, perhaps with a new user.
// The server cannot tell, because the browser repeats the page's original `Sec-Fetch-Site` or uses its cache.
"use strict";

(() => {
  const root = document.documentElement;

  function hasReturned() {
    const arrival = window.navigation?.activation; // `from` is null if the previous page has another origin
    return arrival?.navigationType === "traverse" && !arrival.from;
  }

  async function endSession() {
    // The route ends the session, and its redirect to Gosuslugi is not followed.
    await fetch("/link/gosuslugi", { redirect: "manual", keepalive: true });
    location.replace("/link");
  }

  function check() {
    root.hidden = hasReturned();
    if (root.hidden) endSession();
  }

  // Back to a form's response would show the browser's own page, which runs no script. Make it a GET.
  const { address } = document.currentScript.dataset;
  if (address) history.replaceState(null, "", address);

  check(); // before the page is painted
  addEventListener("pageshow", (event) => event.persisted && check());
  addEventListener("pagehide", (event) => (root.hidden ||= event.persisted));
})();
