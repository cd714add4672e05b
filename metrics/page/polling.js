// Refreshes the sources while the page is visible, and shows the age of each section's data.

import {get, heartbeat, isResponding} from './api.js';
import {make, setAttr, setText} from './dom.js';
import {duration} from './model.js';
import {freshness, Source} from './source.js';

const kTick = 250;                // ms
export const kTypingPause = 250;  // ms

const sources = [heartbeat], ageNotes = [];

/** Returns a Source that is refreshed from now on. By default, it loads the JSON at its path. */
export function watch(options) {
  const source = new Source({load: get, ...options});
  sources.push(source);
  return source;
}

export function freshnessOf(source) {
  const now = Date.now();
  return freshness(source, now, isResponding(now));
}

/** Returns the note for the result of freshness(). It is empty for current data. */
export function ageText({state, age}) {
  if (state === 'stale') return age === null ? 'not available' : `stale, updated ${duration(age)} ago`;
  return state === 'aging' ? `updated ${duration(age)} ago` : '';
}

/** Adds the age of `sourceOf()` to the heading, and marks `section` while that data is stale. */
export function showAgeIn(heading, sourceOf, section = heading.closest('section')) {
  ageNotes.push({note: heading.appendChild(make('small', {class: 'age'})), section, sourceOf});
}

/** Starts the requests that are due. Call it to avoid the wait for the next tick. */
export function refresh() {
  const now = Date.now();
  for (const source of sources) source.refresh(now);
}

/** Calls `onTick` several times a second, also while no response arrives. */
export function startPolling(onTick) {
  const tick = () => {
    if (document.hidden) return;
    refresh();
    onTick();
    for (const {note, section, sourceOf} of ageNotes) {
      const source = sourceOf(), found = source.isNeeded ? freshnessOf(source) : {state: 'current', age: 0};
      setText(note, ageText(found));
      setAttr(section, 'data-freshness', found.state);
    }
  };
  setInterval(tick, kTick);
  document.addEventListener('visibilitychange', tick);
  tick();
}
