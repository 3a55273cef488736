// Runs in Firefox's own window, and collects the messages that Chromium's console would have:
// pages' errors and warnings, and responses with an error status.
const messages = (window.testMessages = []);
const isPage = (url) => /^(http:\/\/(localhost|127\.0\.0\.1)[:/]|file:)/.test(url);
Services.console.registerListener((message) => {
  if (!(message instanceof Ci.nsIScriptError) || message.flags & message.infoFlag) return;
  // A violation of the content security policy may have no source.
  if (isPage(message.sourceName) || message.errorMessage.startsWith("Content-Security-Policy")) {
    messages.push(`${message.sourceName} ${message.errorMessage}`);
  }
});
Services.obs.addObserver((channel) => {
  const { URI, responseStatus } = channel.QueryInterface(Ci.nsIHttpChannel);
  if (isPage(URI.spec) && responseStatus >= 400) messages.push(`${URI.spec} has the status ${responseStatus}`);
}, "http-on-examine-response");
// Calls of `console.error` and `console.warn` stay in the page's process, unless they are passed on from there.
const passOn = () => {
  const storage = Cc["@mozilla.org/consoleAPI-storage;1"].getService(Ci.nsIConsoleAPIStorage);
  storage.addLogEventListener(({ level, filename, arguments: values }) => {
    if (level === "error" || level === "warn") sendAsyncMessage("test:console", `${filename} ${values}`);
  }, Services.scriptSecurityManager.getSystemPrincipal());
};
Services.ppmm.addMessageListener("test:console", ({ data }) => isPage(data) && messages.push(data));
Services.ppmm.loadProcessScript(`data:,(${encodeURIComponent(passOn)})()`, true);
