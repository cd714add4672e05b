// The list of VIPs, maintained from the daemon's incremental responses.

import {kPage} from './dom.js';

const kMaxOpen = 20;  // the daemon's limit for `open`

export class VipFeed {
  #vips = new Map();  // by the daemon's VIP ID
  #since = 0;
  /** The number of VIPs still to be fetched. In a large cluster, the first response has only the first page. */
  more = 0;

  /** Returns the path of the next request. `open` has the IDs of the VIPs whose backends are displayed. */
  path(open) {
    if (this.#since === 0) return `/v1/vips?since=0${this.more > 0 ? '' : `&first=${kPage}`}`;
    const ids = open.filter((id) => id !== undefined).slice(0, kMaxOpen);
    return `/v1/vips?since=${this.#since}${ids.length > 0 ? `&open=${ids.join(',')}` : ''}`;
  }

  /** Applies a response and returns all VIPs. A changed VIP is a new object. */
  take(answer) {
    if (answer.all) this.#vips.clear();
    for (const id of answer.gone) this.#vips.delete(id);
    for (const vip of answer.vips)
      this.#vips.set(vip.id, {...vip, connections: this.#vips.get(vip.id)?.connections ?? 0});
    let id = 0;
    for (let i = 0; i + 1 < answer.connections.length; i += 2) {
      id += answer.connections[i];
      const vip = this.#vips.get(id);
      if (vip) vip.connections = answer.connections[i + 1];
    }
    const open = new Map(answer.open.map((vip) => [vip.id, vip.backend]));
    for (const vip of this.#vips.values()) vip.detailedBackends = open.get(vip.id);
    this.#since = answer.since;
    this.more = answer.more ?? 0;
    return [...this.#vips.values()];
  }
}

/** Returns the VIP's backends. They have connection counts only if the VIP is open. */
export const backendsOf = (vip) => vip.detailedBackends ?? vip.backend ?? [];
