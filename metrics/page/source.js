// One polled resource of the API: when to request it, and whether its data is current. No DOM access.

export const kPoll = 2000;  // ms
const kJitter = 750;        // ms by which a request can start and end late
const kMaxPause = 30_000;   // ms
const kBackoff = 10;        // regular requests use at most a tenth of the time
const kEarlyBackoff = 50;   // requests after a change use at most 2%

/** A clock that was set back makes old data look old too. */
export const elapsed = (then, now) => Math.abs(now - then);

/**
 * Decides whether data is current, for the whole page. Returns the data's `age` in seconds, and its `state`:
 * "loading", "current", "aging" (older than two polls, but not due yet), or "stale" (its refresh is late or has
 * failed).
 */
export function freshness({receivedAt, hasFailed, pause, cost}, now, isReachable = true) {
  const isBroken = hasFailed || !isReachable;
  if (receivedAt === null) return {state: isBroken ? 'stale' : 'loading', age: null};
  const age = elapsed(receivedAt, now);
  const state = isBroken || age > pause + cost + 2 * kPoll ? 'stale' : age > 2 * kPoll + kJitter ? 'aging' : 'current';
  return {state, age: age / 1000};
}

export class Source {
  data = null;
  receivedAt = null;  // ms
  hasFailed = false;
  /** The start of the running request in ms, or null. */
  pendingSince = null;
  #options;
  #path = null;
  #revision;
  #requestedAt = null;
  #requests = 0;
  #durations = [0, 0];  // of the last two requests

  /**
   * `path()` returns the resource, or null while it is not needed. Another path discards the data. `load(path)`
   * resolves to the data, and `show(data)` follows each result. A change of `revision()` starts the next request
   * early. `interval` is in ms, or a function that returns it. It grows for slow responses unless `isFixed` is true.
   */
  constructor(options) {
    this.#options = {interval: kPoll, isFixed: false, revision: () => null, show() {}, ...options};
  }

  get isNeeded() {
    return this.#path !== null;
  }

  /** The duration of a request in ms. One slow response is a stall, and says nothing about the cost. */
  get cost() {
    return this.#options.isFixed ? 0 : Math.min(...this.#durations);
  }

  /** The time in ms from one regular request to the next. */
  get pause() {
    const option = this.#options.interval, interval = typeof option === 'function' ? option() : option;
    if (this.hasFailed) return kPoll;
    return Math.max(interval, Math.min(kMaxPause, kBackoff * this.cost));
  }

  /** Makes the next refresh() start a request. */
  expire() {
    this.#requestedAt = null;
  }

  /** Starts a request if one is due. Resolves when its result has been shown. */
  async refresh(now = Date.now()) {
    const path = this.#options.path();
    if (path !== this.#path) this.#switchTo(path);
    if (path === null || this.pendingSince !== null || !this.#isDue(now)) return;
    const request = ++this.#requests;
    this.pendingSince = this.#requestedAt = now;
    this.#revision = this.#options.revision();
    const [result] = await Promise.allSettled([this.#options.load(path)]);
    if (request !== this.#requests) return;
    this.pendingSince = null;
    this.hasFailed = result.status === 'rejected';
    if (result.status === 'fulfilled') {
      this.data = result.value;
      this.receivedAt = Date.now();
      this.#durations = [this.#durations[1], elapsed(now, this.receivedAt)];
    }
    this.#options.show(this.data);
  }

  #isDue(now) {
    if (this.#requestedAt === null) return true;
    const waited = elapsed(this.#requestedAt, now);
    if (waited >= this.pause) return true;
    return waited >= Math.max(kPoll / 2, kEarlyBackoff * this.cost) && this.#options.revision() !== this.#revision;
  }

  #switchTo(path) {
    ++this.#requests;
    this.#path = path;
    this.data = this.receivedAt = this.pendingSince = this.#requestedAt = null;
    this.hasFailed = false;
    this.#options.show(null);
  }
}
