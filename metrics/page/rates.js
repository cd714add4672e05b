// Connection rates, derived from the daemon's counters.

import {backendsOf} from './feed.js';

export const kStep = 10;    // seconds between the daemon's counter updates
export const kWindow = 25;  // seconds to average over: two steps and a margin
export const kPoints = 90;  // per sparkline: three minutes at one poll every two seconds
const kMinPoints = 8;       // a shorter sparkline is not drawn

/**
 * Connections per second of each VIP and backend. The daemon reads the kernel's counters at most every kStep seconds,
 * so the totals change in jumps, and a rate is measured between two jumps.
 */
export class Rates {
  #series = new Map();  // key -> {last: total, jumps: [[time, total]…], points: [rate…]}

  /** Adds a sample of all totals at `time`, in seconds. Keys that it omits are dropped. */
  take(time, totals) {
    const next = new Map();
    for (const [key, total] of totals) {
      let series = this.#series.get(key);
      if (!series || total < series.last) {  // a new key, or the daemon restarted
        series = {last: total, since: time, jumps: [[time, total]], changed: false, points: series?.points ?? []};
      }
      const {jumps, points} = series;
      if (total !== series.last) {
        // The age of the first total is unknown, so the measurement starts at the first change.
        if (!series.changed) {
          jumps.length = 0;
          series.since = time;
          series.changed = true;
        }
        jumps.push([time, total]);
      }
      series.last = total;
      while (jumps.length > 1 && time - jumps[1][0] >= kWindow) jumps.shift();
      const [began, base] = jumps[0];
      const [ended] = jumps.at(-1);
      const until = time - ended > kStep + 2 ? time : ended;  // without the expected jump, the rate decays
      // The rate of a new series is unknown until its counter has had time to change.
      const known = points.length > 0 || jumps.length > 1 || time - series.since > kStep + 2;
      if (known) points.push(until > began ? (total - base) / (until - began) : 0);
      if (points.length > kPoints) points.shift();
      next.set(key, series);
    }
    this.#series = next;
  }

  /** Returns NaN if the rate is not known yet. */
  of(key) {
    return this.#series.get(key)?.points.at(-1) ?? NaN;
  }
  /** Returns the sum of the known rates, or NaN if none is known. */
  sum(keys) {
    const known = keys.map((key) => this.of(key)).filter(Number.isFinite);
    return known.length === 0 && keys.length > 0 ? NaN : known.reduce((sum, rate) => sum + rate, 0);
  }
  points(key) {
    return this.#series.get(key)?.points ?? [];
  }
}

export const vipKey = (vip) => `${vip.address}/${vip.protocol}`;

/** Yields the input of Rates.take(): one entry per VIP, and one per backend that has a connection count. */
export function* totals(vips) {
  for (const vip of vips) {
    yield [vipKey(vip), vip.connections ?? 0];
    for (const b of backendsOf(vip))
      if (b.connections !== undefined) yield [`${vipKey(vip)} ${b.endpoint}`, b.connections];
  }
}

/** Returns an SVG path for a 100 x 24 box, or an empty string if there is nothing to draw. */
export function sparkline(points) {
  if (points.length < kMinPoints || !points.some((value) => value > 0)) return '';
  const top = Math.max(...points, 1e-9);
  const step = 100 / (kPoints - 1);
  const start = 100 - (points.length - 1) * step;
  return points
      .map((value, i) => `${i ? 'L' : 'M'}${(start + i * step).toFixed(1)} ${(22.5 - 21 * value / top).toFixed(1)}`)
      .join('');
}
