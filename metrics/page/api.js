// Requests to the daemon, and what its responses say about the daemon itself.

import {elapsed, kPoll, Source} from './source.js';

const kTimeout = 15_000;  // ms per request

let respondedAt = null;  // ms
let clockOffset = 0;     // ms by which the daemon's clock is ahead

/** Returns the response, whatever its status. */
export async function request(path) {
  // no-cache makes the browser revalidate its copy, so an unchanged response is a 304.
  const reply = await fetch(`.${path}`, {signal: AbortSignal.timeout(kTimeout), cache: 'no-cache'});
  respondedAt = Date.now();
  return reply;
}

/** Returns the JSON at `path`, or null for a 404. */
export async function get(path) {
  const reply = await request(path);
  if (reply.status === 404) return null;
  if (!reply.ok) throw new Error(`${path} returned HTTP ${reply.status}`);
  return reply.json();
}

/** Costs the daemon nothing, so it keeps its pace while the other requests back off. It also reads the clock. */
export const heartbeat = new Source({
  path: () => '/healthz',
  isFixed: true,
  async load(path) {
    const reply = await request(path), date = Date.parse(reply.headers.get('Date'));
    await reply.text();
    if (reply.status >= 500) throw new Error('a proxy cannot reach the daemon');
    if (Number.isFinite(date)) clockOffset = date + 500 - Date.now();  // the header omits the milliseconds
  }
});

/** Other responses count too, because the browser may queue the heartbeat behind slow requests. */
export function isResponding(now) {
  const {hasFailed, pendingSince} = heartbeat;
  return !hasFailed && (pendingSince === null || elapsed(Math.max(pendingSince, respondedAt ?? 0), now) <= kPoll);
}

/** Returns the daemon's Unix time in seconds. The browser's clock may be wrong. */
export const daemonTime = () => (Date.now() + clockOffset) / 1000;
