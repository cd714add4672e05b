// DOM helpers. They insert cluster data only as text, never as markup.

export const kPage = 100;  // rows shown at first, and added by each press of "more"

export const byId = (id) => document.getElementById(id);

/** make('td', {class: 'num'}, 'text', child…) */
export function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.filter((child) => child !== null));
  return element;
}

/** Returns the text as nodes that let a long identifier wrap after its punctuation instead of within a word. */
export const wrappable = (text) => String(text).split(/(?<=[._-]|.\/)(?=.{4})/).flatMap((part) => [part, make('wbr')]);

/** Returns the text as nodes, with a <code> element for each part in backticks. */
export const withCode = (text) =>
    String(text).split(/`([^`]+)`/).map((part, i) => (i % 2 ? make('code', {}, part) : part));

export function setTextWithCode(element, text) {
  if (element.dataset.text !== text) element.replaceChildren(...withCode(text));
  element.dataset.text = text;
}

export function setWrappableText(element, text) {
  if (element.textContent !== text) element.replaceChildren(...wrappable(text));
}

/** Sets a text that contains endpoints, and keeps each port on one line. */
export function setEndpointText(element, text) {
  if (element.textContent === text) return;
  const parts = text.split(/(:\d+)(?= |$)/);
  element.replaceChildren(...parts.map((part, i) => (i % 2 ? make('span', {class: 'port'}, part) : part)));
}

export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

export function setAttr(element, name, value) {
  if (element.getAttribute(name) !== value) element.setAttribute(name, value);
}

/** Orders `rows` before `end`, moving only the rows that are out of place. */
function place(parent, rows, end) {
  let next = end;
  for (const row of [...rows].reverse()) {
    if (row.element.nextSibling !== next || row.element.parentNode !== parent) parent.insertBefore(row.element, next);
    next = row.element;
  }
}

/** Keeps one child element per key, in the given order. It never moves the focused row, which would lose the focus. */
export class List {
  #rows = new Map();
  constructor(parent, create) {
    this.parent = parent;
    this.create = create;
  }

  show(items, keyOf) {
    const next = new Map();
    for (const item of items) {
      const key = keyOf(item);
      const row = this.#rows.get(key) ?? this.create(item);
      this.#rows.delete(key);
      next.set(key, row);
      row.update(item);
    }
    for (const {element} of this.#rows.values()) element.remove();
    this.#rows = next;
    const rows = [...next.values()];
    const kept = rows.findIndex(({element}) => element.contains(document.activeElement));
    place(this.parent, rows.slice(kept + 1), null);
    if (kept > 0) place(this.parent, rows.slice(0, kept), rows[kept].element);
  }

  row(key) {
    return this.#rows.get(key);
  }
  /** Returns the key of the focused row. */
  focused() {
    for (const [key, {element}] of this.#rows)
      if (element.contains(document.activeElement)) return key;
    return undefined;
  }
}

export function more(button, hidden) {
  button.hidden = hidden <= 0;
  const next = Math.min(kPage, hidden).toLocaleString('en'), all = Math.max(0, hidden).toLocaleString('en');
  setText(button, `Show ${next} more (${all} remaining)`);
}
