// Connections a second, worked out of totals that the daemon tells now and then.

import {backendsOf} from './feed.js';

export const kStep = 10;    // seconds; the daemon refreshes its counters at most so often
export const kWindow = 25;  // seconds a rate is taken over, two steps and a bit
export const kPoints = 90;  // of a sparkline: three minutes at one poll in two seconds
const kFewPoints = 8;       // a line of less is a speck

/**
 * Connections a second of each VIP and backend. The daemon reads the kernel's counters at most every
 * kStep seconds, so totals stand still and then jump: what counts is the time between two jumps.
 */
export class Rates {
  #series = new Map();  // key -> {last: total, jumps: [[time, total]…], points: [rate…]}

  /** `time` in seconds. Keys that are not given again are forgotten. */
  take(time, totals) {
    const next = new Map();
    for (const [key, total] of totals) {
      let series = this.#series.get(key);
      if (!series || total < series.last) {  // new, or the daemon began anew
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
      const until = time - ended > kStep + 2 ? time : ended;  // a jump is overdue: it slows down
      // Nothing is known of one that is new until its counter has had the time to move.
      const known = points.length > 0 || jumps.length > 1 || time - series.since > kStep + 2;
      if (known) points.push(until > began ? (total - base) / (until - began) : 0);
      if (points.length > kPoints) points.shift();
      next.set(key, series);
    }
    this.#series = next;
  }

  /** NaN: not known yet. */
  of(key) { return this.#series.get(key)?.points.at(-1) ?? NaN; }
  /** Of all of them together, as far as they are known. */
  sum(keys) {
    const known = keys.map((key) => this.of(key)).filter(Number.isFinite);
    return known.length === 0 && keys.length > 0 ? NaN : known.reduce((sum, rate) => sum + rate, 0);
  }
  points(key) { return this.#series.get(key)?.points ?? []; }
}

export const vipKey = (vip) => `${vip.address}/${vip.protocol}`;

/** What Rates.take() wants: a row for each VIP, and one for each backend whose connections are told. */
export function* totals(vips) {
  for (const vip of vips) {
    yield [vipKey(vip), vip.connections ?? 0];
    for (const b of backendsOf(vip)) if (b.connections !== undefined) yield [`${vipKey(vip)} ${b.endpoint}`, b.connections];
  }
}

/** A path for an SVG of 100 x 24; none before there is a course to be seen. */
export function sparkline(points) {
  if (points.length < kFewPoints || !points.some((value) => value > 0)) return '';
  const top = Math.max(...points, 1e-9);
  const step = 100 / (kPoints - 1);
  const start = 100 - (points.length - 1) * step;
  return points.map((value, i) => `${i ? 'L' : 'M'}${(start + i * step).toFixed(1)} ${(22.5 - 21 * value / top).toFixed(1)}`).join('');
}
