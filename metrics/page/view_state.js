// Keeps the filters, the sort order and the expanded parts in the URL's query, so that a reload or a shared link
// restores them. The selection is in the fragment (place.js), so links within the page keep the query.

const parameters = new URLSearchParams(location.search);

function writeUrl() {
  const url = new URL(location.href);
  url.search = String(parameters).replace(/%(3A|2F)/g, decodeURIComponent);
  if (url.href !== location.href) history.replaceState(null, '', url);
}
// The browser's history steps through selections, and leaves the filters as they are.
window.addEventListener('popstate', writeUrl);

export const savedValues = (name) => parameters.getAll(name);

export function saveValues(name, values) {
  parameters.delete(name);
  for (const value of values) parameters.append(name, value);
  writeUrl();
}

/** Restores a text input from the parameter `name`. After each change, saves it and calls `onInput`. */
export function bindInput(input, name, onInput) {
  if (input.value === '') input.value = savedValues(name)[0] ?? '';
  input.addEventListener('input', () => {
    saveValues(name, input.value === '' ? [] : [input.value]);
    onInput();
  });
}
