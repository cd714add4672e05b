// The known apps. The full list is expensive, so the apps on the screen are also refreshed by name. No DOM access.

const kMaxQueryLength = 4000;  // characters; the daemon accepts 8 kB of headers

/** Returns the leading names that fit into one request for /v1/apps?name=. */
export function namesToRefresh(names) {
  let length = 0;
  return [...new Set(names)].filter(
      (name) => !name.includes(',') && (length += encodeURIComponent(name).length + 1) <= kMaxQueryLength);
}

export class AppRecords {
  /** The rows of /v1/apps. An app has one row for each name of its tasks. */
  rows = [];
  #byName = new Map();
  #byVip = new Map();

  replaceAll(rows) {
    this.rows = rows;
    this.#byName = Map.groupBy(rows, ({name}) => name);
    this.#byVip = new Map();
    for (const row of rows)
      for (const label of row.health.vips ?? []) this.#byVip.set(label, [...this.ofVip(label), row]);
  }

  /** Applies the response to a request for `names`. It may omit an app without tasks that the full list has. */
  replaceNamed(names, rows) {
    const requested = new Set(names), fresh = rows.filter(({name}) => requested.has(name));
    const freshIds = new Set(fresh.map(({id}) => id));
    const kept = this.rows.filter(({id, name, tasks}) => !requested.has(name) || (tasks === 0 && !freshIds.has(id)));
    this.replaceAll([...kept, ...fresh]);
  }

  /** Translates a name in /v1/vips, /v1/calls or /v1/policy to the app's ID, unless several apps share it. */
  idOf = (name) => {
    const rows = this.#byName.get(name) ?? [];
    return rows.length === 1 ? rows[0].id : name;
  };

  /** Returns the rows of the apps that declare the VIP with this label. */
  ofVip(label) {
    return this.#byVip.get(label) ?? [];
  }
}
