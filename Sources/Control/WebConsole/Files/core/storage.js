// The API key that all tabs share. See Docs/Internals/Access.md#the-api-key-in-the-browser.

const IDLE_MS = 12 * 3600000;
/** A proxy may serve several clusters below one origin. */
const ITEM = `token ${location.pathname}`;

/** @returns {string | null} */
export function storedToken() {
  const { token = null, until = 0 } = JSON.parse(localStorage.getItem(ITEM) ?? "{}");
  if (Date.now() < until) return token;
  localStorage.removeItem(ITEM);
  return null;
}

/** @param {string | null} token */
export function storeToken(token) {
  if (token) localStorage.setItem(ITEM, JSON.stringify({ token, until: Date.now() + IDLE_MS }));
  else localStorage.removeItem(ITEM);
}

/** @param {() => void} listener called when another tab has signed in or out, or was used */
export function watchToken(listener) {
  addEventListener("storage", ({ key }) => (key ?? ITEM) === ITEM && listener());
}
