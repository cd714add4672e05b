// Derives the displayed data from the daemon's responses. No DOM access; tests/page runs it in Node.js.

import {backendsOf} from './feed.js';
import {appNames, kMatch, matcher} from './names.js';
import {hostOf} from './place.js';
import {vipKey} from './rates.js';

/** 1234567 -> "1,234,567" */
export function count(n) {
  return Number.isFinite(n) ? Math.round(n).toLocaleString('en') : '–';
}

/** 0.04 -> "0.04", 12.3 -> "12", 8200 -> "8,200" */
export function rate(n) {
  if (!Number.isFinite(n)) return '–';
  if (n === 0 || n >= 10) return count(n);
  return n.toFixed(n < 1 ? 2 : 1);
}

/** Formats seconds as "3 s", "4 min", "2 h" or "5 d". */
export function duration(seconds) {
  if (!Number.isFinite(seconds)) return '–';
  const s = Math.max(0, Math.round(seconds));
  if (s < 120) return `${s} s`;
  if (s < 7200) return `${Math.round(s / 60)} min`;
  if (s < 172800) return `${Math.round(s / 3600)} h`;
  return `${Math.round(s / 86400)} d`;
}

/** The reason codes that name a component, and so explain nothing as words. */
const kReasonTexts = new Map([
  ['edge', 'ingress fault'], ['kernel', 'kernel rules missing'], ['state_old', 'stale state'],
  ['gossip', 'replication fault'], ['cut_off', 'node partitioned'], ['self_test', 'self-test failed']
]);
/** Returns "host down" for the reason code `host_down`. */
export const words = (reason) => kReasonTexts.get(reason) ?? String(reason).replaceAll('_', ' ');

/** Lists the first few texts, and counts the others. */
export function someOf(texts, limit = 10) {
  return texts.slice(0, limit).join(', ') + (texts.length > limit ? ` and ${count(texts.length - limit)} more` : '');
}

/** Describes an entry of `unheard` in the response to a cluster-wide query. */
export const unheardText = ({node, why}) => `No data from node ${node}, which ${why}.`;

/** Shortens a name at its start, because the end distinguishes the apps of a group. */
export const keepEnd = (text, length) => (text.length > length ? `…${text.slice(1 - length)}` : text);

const kLevels = new Map([['failed', 'bad'], ['degraded', 'warn'], ['inactive', 'quiet']]);
/** Returns the color of a diagnosis' state. */
export const levelOf = (state) => kLevels.get(state) ?? 'good';

/** Returns the state of a backend in the words of the CLI. The feed omits the state "in". */
export const backendText = (backend) => (backend.last_resort ? 'last resort' : String(backend.state ?? 'in'));

/** Returns the color and summary of the daemon's verdict. The feed omits the verdict of a healthy VIP. */
export function vipState(vip) {
  const state = levelOf(vip.state);
  if (state === 'good') return {state, text: String((vip.backend ?? []).length)};
  return {state, text: `${vip.usable} of ${vip.total}`, reason: words(vip.reason)};
}

/** Merges the addresses of a dual-stack VIP into one entry, which has the backends and state of the worst address. */
export function mergeAddresses(vips) {
  const byLabel = new Map();
  for (const vip of vips) byLabel.set(vipLabel(vip), [...(byLabel.get(vipLabel(vip)) ?? []), vip]);
  return [...byLabel.values()].map((parts) => {
    if (parts.length === 1) return parts[0];
    parts.sort((a, b) => byText(a.address, b.address));
    const worst = parts.reduce((a, b) => (kOrder[levelOf(b.state)] < kOrder[levelOf(a.state)] ? b : a));
    return {
      ...worst,
      ids: parts.map(({id}) => id),
      address: parts.map(({address}) => address).join(' '),
      connections: parts.reduce((sum, {connections}) => sum + (connections ?? 0), 0),
      detailedBackends: parts.flatMap(backendsOf)
    };
  });
}

const kNodeStates = {
  alive: ['good', 'alive'],
  left: ['quiet', 'left'],
  daemon_down: ['warn', 'daemon down'],
  host_down: ['bad', 'host down'],
};

/** Shortens `web.marathon.l4lb.thisdcos.directory:80` to `web.marathon:80`. Other names are unchanged. */
export function shortName(vip) {
  const text = String(vip.vip), cut = text.indexOf('.l4lb.');
  return cut < 0 ? text : text.slice(0, cut) + text.slice(text.lastIndexOf(':'));
}

/** Returns a node's state, roles and address for display. `text` is empty for a live node without a role. */
export function nodeState(node) {
  const [state, text] = kNodeStates[node.status] ?? ['quiet', String(node.status)];
  const roles = [];
  if (node.self) roles.push('this node');
  if (node.publisher)
    roles.push('publisher');
  else if (node.observer)
    roles.push('standby');
  if (state !== 'good') roles.unshift(text);
  const address = String((node.endpoints ?? [])[0] ?? node.id).replace(/:61420$/, '');
  const name = node.hostname && node.hostname !== hostOf(address) ? String(node.hostname) : '';
  return {state, text: roles.join(', '), address, name};
}

/** Adds the host name to each node's address in the text: "on 10.0.0.2" becomes "on agent2 (10.0.0.2)". */
export function withHostNames(text, nodes) {
  return String(text).replace(/(?<=\bon )[\da-f.:]+[\da-f]/g, (address) => {
    const node = (nodes ?? []).find((one) => nodeHost(one) === address);
    return node && nodeState(node).name ? `${nodeState(node).name} (${address})` : address;
  });
}

/** Returns the figure for the self-test's results, or null if it has none. */
export function selfTestFigure(status) {
  const tested = (status.self_test ?? []).filter((entry) => entry.result !== 'not_tested');
  if (tested.length === 0) return null;
  const passed = tested.filter((entry) => entry.result === 'passed').length;
  const age = Math.max(...tested.map((entry) => entry.age_seconds ?? 0));
  return {name: 'Self-test', value: `${passed} of ${tested.length}`, unit: `passed ${duration(age)} ago`};
}

const kOrder = {
  bad: 0,
  warn: 1,
  good: 2,
  quiet: 3
};
const byText = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

/** Returns the names of a VIP's apps as in /v1/calls, where a static VIP is `db.external`. */
export const callNames = (vip) =>
    (vip.apps ?? []).map((app) => (shortName(vip).startsWith(`${app}.external:`) ? `${app}.external` : app));

/** Returns `web.marathon:80/tcp`, which identifies a VIP in links and in `/v1/tasks?vip=`. */
export const vipLabel = (vip) => `${shortName(vip)}/${vip.protocol}`;

const hostsOf = (vip) => [...vip.nodes ?? [], ...backendsOf(vip).map(({endpoint}) => hostOf(endpoint))];

/** Returns the names that identify a VIP, without those of its apps and backends. */
function vipNames(vip) {
  const endpoints = [shortName(vip), ...String(vip.address).split(' ')];
  return [vip.vip, ...endpoints.flatMap((endpoint) => [endpoint, `${endpoint}/${vip.protocol}`])];
}

/**
 * Filters and sorts VIPs: the one selected in `place` first, then by rate if requested, then unhealthy first, then by
 * name. `apps` is an AppRecords.
 */
export function pickVips(vips, {filter, sort, rates, apps, nodes = [], place = {}}) {
  const [byFilter, byVip, byApp] = [filter, place.vip ?? '', place.app ?? ''].map(matcher);
  const hostNames = new Map(nodes.map((node) => [nodeHost(node), node.hostname]));
  const namesOfApps =
      (vip) => [...(vip.apps ?? []).map((name) => ({id: apps.idOf(name), name})), ...apps.ofVip(vipLabel(vip))].flatMap(
          appNames);
  const allNames = (vip) => vipNames(vip).concat(
      namesOfApps(vip), vip.nodes ?? [], hostNames.size > 0 ? hostsOf(vip).map((host) => hostNames.get(host)) : [],
      backendsOf(vip).map(({endpoint}) => endpoint), backendsOf(vip).map(({source}) => source));
  const isNamed = (vip) => place.vip !== undefined && byVip(vipNames(vip)) === kMatch.exact;
  const isListed = (vip) => (!place.node || hostsOf(vip).includes(place.node)) &&
      (!place.app || byApp(namesOfApps(vip)) === kMatch.exact) &&
      (filter === '' || byFilter(allNames(vip)) !== kMatch.none);
  const rows = vips.map((vip) => ({vip, state: vipState(vip), rate: rates.of(vipKey(vip)), named: isNamed(vip)}))
                   .filter(({vip, named}) => named || isListed(vip));
  return rows.sort(
      (a, b) => Number(b.named) - Number(a.named) || (sort === 'rate' ? (b.rate || 0) - (a.rate || 0) : 0) ||
          kOrder[a.state.state] - kOrder[b.state.state] || byText(a.vip.vip, b.vip.vip) ||
          byText(a.vip.protocol, b.vip.protocol));
}

/** Returns the address by which tasks refer to a node: its Mesos agent's, or else its gossip address. */
export const nodeHost = (node) =>
    hostOf(/:\d+$/.test(node.agent ?? '') ? node.agent : (node.endpoints ?? [])[0] ?? node.id);

const nodeNames = (node) =>
    [nodeHost(node), node.id, node.hostname, node.agent,
     ...(node.endpoints ?? []).flatMap((endpoint) => [endpoint, hostOf(endpoint)])];

/** Returns the node that has exactly this name, address or ID. */
export function findNode(nodes, name) {
  const match = matcher(name);
  return nodes.find((node) => match(nodeNames(node)) === kMatch.exact);
}

/** Filters and sorts nodes: the one selected in `place` first, then unhealthy first, then by role, then by address. */
export function pickNodes(nodes, {filter = '', place = {}} = {}) {
  const number = (text) => text.replace(/\d+/g, (digits) => digits.padStart(5, '0'));
  const match = matcher(filter);
  return nodes
      .map((node) => ({node, state: nodeState(node), named: place.node !== undefined && nodeHost(node) === place.node}))
      .filter(
          ({node, state, named}) =>
              named || match([...nodeNames(node), node.version, state.text, node.status]) !== kMatch.none)
      .sort(
          (a, b) => Number(b.named) - Number(a.named) || kOrder[a.state.state] - kOrder[b.state.state] ||
              roleRank(b.node) - roleRank(a.node) || byText(number(a.state.address), number(b.state.address)));
}
const roleRank = (node) => (node.self ? 4 : 0) + (node.publisher ? 2 : 0) + (node.observer ? 1 : 0);

/** Returns the nodes that should be alive, which excludes those that left gracefully. */
export const expectedNodes = (nodes) => nodes.filter((node) => node.status !== 'left');

/** Returns the value and unit of the "Mesos update" figure. */
export function stateAge({status, nodes}) {
  const age = status.observation?.last_event_seconds;
  if (Number.isFinite(age)) return {value: duration(age), unit: 'ago'};
  const publisher = (nodes ?? []).find((node) => node.publisher && !node.self);
  if (publisher)
    return {value: duration(status.cluster?.age_seconds), unit: `ago, through ${nodeState(publisher).address}`};
  return {value: '–', unit: 'none yet'};
}
