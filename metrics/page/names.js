// Matches what a user types or links to against the names of apps, VIPs and nodes. No DOM access.

/** The results of a matcher, from the worst to the best. */
export const kMatch = {
  none: 0,
  part: 1,
  prefix: 2,
  exact: 3
};

const kVipDomain = /\.(l4lb|dclb)\.thisdcos\.(directory|global)\.?/;
/** The DNS names of tasks end with the framework and one of these domains. */
const kTaskDomain =
    /\.[^.]+\.((slave\.)?mesos(\.thisdcos\.directory)?|(agentip|containerip|autoip)\.dcos\.thisdcos\.directory)$/;

/** Removes the quotes and punctuation around a pasted name, and the scheme and path of a URL. */
const unwrapped = (word) => word.replace(/^["'`(]+|["'`),;:.]+$/g, '').replace(/^[a-z]+:\/\/([^/]*).*/, '$1');
const withoutPort = (word) => word.replace(/:\d+(\/(tcp|udp))?$/, '');

/** Returns the app's part of a task's DNS name: `_http._web._tcp.marathon.mesos` -> `web`. */
function appInDnsName(word) {
  const host = withoutPort(word);
  if (!kTaskDomain.test(host)) return null;
  return host.replace(kTaskDomain, '').replace(/^(?:_[^.]+\.)?_(.+)\._(?:tcp|udp)$/, '$1').replace(/-\w{5}-s\d+$/, '');
}

/** `lines` has each name between two newlines, so that one search covers thousands of names quickly. */
function rankOf({typed, bare, app}, lines) {
  const has = (before, after) => lines.includes(before + typed + after) || lines.includes(before + bare + after);
  if (app && lines.includes(`\n${app}\n`)) return kMatch.exact;
  if (!has('', '')) return kMatch.none;
  return has('\n', '\n') ? kMatch.exact : has('\n', '') ? kMatch.prefix : kMatch.part;
}

/**
 * Returns a function that rates a list of names with a kMatch. Each word of `text` must match one of the names, in any
 * letter case. Text without words matches everything.
 */
export function matcher(text) {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean).map((typed) => {
    const bare = unwrapped(typed).replace(kVipDomain, '') || typed;
    return {typed, bare, app: appInDnsName(bare)};
  });
  return (names) => {
    const lines = `\n${names.join('\n')}\n`.toLowerCase();
    return Math.min(kMatch.exact, ...words.map((word) => rankOf(word, lines)));
  };
}

/** Returns an app's spellings: `/shop/web`, `shop/web`, `shop_web`, `web.shop` and `web-shop`. */
export function appNames({id, name}) {
  const path = id.replace(/^\//, '');
  return [id, path, path.replaceAll('/', '_'), name, name.replaceAll('.', '-')];
}

/** Returns the text to look for in DNS records, given a name, an endpoint, a URL or an app ID. */
export function dnsQuery(text) {
  const word = withoutPort(unwrapped(text.trim().toLowerCase()));
  return /^\/./.test(word) ? `${word.split('/').filter(Boolean).reverse().join('-')}.` : word;
}
