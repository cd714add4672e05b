// A "place" is the selection in the URL fragment, which makes a view shareable: #vip=web.marathon:80/tcp,
// #node=10.66.0.3, #app=web, #task=web.3f2c, #calls=web.

const kKinds = ['vip', 'node', 'app', 'task', 'calls'];

/** Parses a fragment into {vip?, node?, app?, task?, calls?}. Ignores section anchors. */
export function readPlace(hash) {
  const place = {};
  for (const part of hash.replace(/^#/, '').split('&')) {
    const at = part.indexOf('=');
    const kind = part.slice(0, Math.max(at, 0));
    if (!kKinds.includes(kind)) continue;
    try {
      const value = decodeURIComponent(part.slice(at + 1));
      if (value !== '') place[kind] = value;
    } catch {
      // Ignore a truncated escape sequence.
    }
  }
  return place;
}

export function linkTo(place) {
  const parts =
      kKinds.filter((kind) => place[kind])
          .map((kind) => `${kind}=${encodeURIComponent(place[kind]).replace(/%(3A|2F)/g, decodeURIComponent)}`);
  return `#${parts.join('&')}`;
}

/** Returns true if the place selects a list of tasks. An app alone has its own view. */
export const isNarrowed = ({node, task}) => Boolean(node || task);

/** Returns the host of an endpoint: [fd00::1]:80 -> fd00::1 */
export const hostOf = (endpoint) => String(endpoint).replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
