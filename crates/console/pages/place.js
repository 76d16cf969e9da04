// Where the user is: the screen and its parameters, in the URL's fragment. So the back button and bookmarks work.

export function place() {
  const [path, query] = location.hash.slice(2).split("?");
  return { screen: path || "", parameters: new URLSearchParams(query) };
}

/** @param {string} name */
export const parameter = (name) => place().parameters.get(name) ?? "";

/**
 * @param {string} screen
 * @param {Record<string, string>} [parameters] Empty ones are left out.
 */
export function href(screen, parameters = {}) {
  const query = String(new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== "")));
  return `#/${screen}${query && "?"}${query}`;
}

/**
 * @param {string} screen
 * @param {Record<string, string>} [parameters]
 */
export function go(screen, parameters) {
  location.hash = href(screen, parameters);
}
