// Tells the user when one of the page's own scripts has failed. The page would otherwise stay blank or keep showing old
// data, which looks like a problem of the server. This is not a module, so that it also runs in a browser that cannot
// parse the modules.

(() => {
  // The folder's URL can have a user name and a password, which browsers leave out of some error reports.
  const folder = new URL(".", /** @type {HTMLScriptElement} */ (document.currentScript).src);
  const ownScripts = folder.host + folder.pathname;

  /**
   * @param {unknown} error
   * @param {string} location a script's URL or a stack trace. Errors in the scripts of extensions are left out.
   */
  function report(error, location) {
    const note = document.getElementById("script-error");
    const cause = document.getElementById("script-error-cause");
    if (note === null || cause === null || !note.hidden || !location.includes(ownScripts)) {
      return;
    }
    cause.textContent = String(error);
    note.hidden = false;
  }

  window.addEventListener("error", (event) => report(event.message, event.filename || ""));
  window.addEventListener("unhandledrejection", ({ reason }) => {
    const isFailedRequest = reason instanceof Error && ["Problem", "AbortError", "TimeoutError"].includes(reason.name);
    if (reason instanceof Error && !isFailedRequest) {
      report(reason, reason.stack || "");
    }
  });
})();
