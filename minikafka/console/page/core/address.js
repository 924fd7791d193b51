// The address holds the whole state of a view: `#/topic?name=orders&page=2`. Names stand in the
// query, encoded once, and all is relative, so the console works under any path of a proxy.

/** @returns {{ view: string, query: Query }} */
export function here() {
  const [, view = "", query = ""] = /^#\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { view: view || "cluster", query: Object.fromEntries(new URLSearchParams(query)) };
}

/** `?a=1&b=2`, without what is null. @param {Changes} query */
export function encode(query) {
  const given = Object.entries(query).filter(([, value]) => value !== null && value !== undefined);
  const text = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return text && `?${text}`;
}

/** @param {string} view @param {Changes} [query] */
export function address(view, query = {}) {
  return `#/${view}${encode(query)}`;
}

/** The present address with some values changed. @param {Changes} changes */
export function changed(changes) {
  const { view, query } = here();
  return address(view, { ...query, ...changes });
}

/** Change the address without a step for the back button, as while typing. @param {Changes} changes */
export function amend(changes) {
  location.replace(changed(changes));
}
