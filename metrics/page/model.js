// Derives the displayed data from the daemon's responses. No DOM access; tests/page runs it in Node.js.

import {backendsOf} from './feed.js';
import {hostOf} from './place.js';
import {vipKey} from './rates.js';

const kPoll = 2000;       // ms
const kMaxPoll = 30_000;  // ms; older data would wrongly look live

/**
 * Returns the delay in ms before the next poll, given that the last one took `took` ms. Polling uses at most a tenth of
 * the time, within the limits above.
 */
export function pause(took, answered) {
  return answered ? Math.min(kMaxPoll, Math.max(kPoll, 9 * took)) : kPoll;
}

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

/** Returns "host down" for the reason code `host_down`, as the CLI does. */
export const words = (reason) => String(reason).replaceAll('_', ' ');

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

/** Adds the apps from /v1/apps?nodes=all that only other nodes' clients cannot reach to the summary in /v1/status. */
export function withClusterFailures(summary, apps) {
  if (!summary) return summary;
  const failing = new Map(summary.failing.map((app) => [app.id, app]));
  if (failing.size < summary.failed + summary.degraded) return summary;  // the list in the summary is truncated
  const isWorse = ({health}, local) => !local ||
      (health.status.state === 'failed' && health.status.reason !== local.health.status.reason &&
       local.health.status.state !== 'failed');
  for (const app of apps)
    if (Number.isFinite(app.health.since_seconds) && isWorse(app, failing.get(app.id))) failing.set(app.id, app);
  const withState = (state) => [...failing.values()].filter(({health}) => health.status.state === state);
  const failed = withState('failed'), degraded = withState('degraded');
  return {...summary, failed: failed.length, degraded: degraded.length, failing: [...failed, ...degraded]};
}

/** Returns "2 of 12 apps have failed, and 1 is degraded", or an empty string if no app fails. */
export function failingAppsTitle({total = 0, failed = 0, degraded = 0} = {}) {
  const verb = (number) => (number === 1 ? 'is' : 'are');
  const share = (number) => `${count(number)} of ${count(total)} ${total === 1 ? 'app' : 'apps'}`;
  if (failed === 0) return degraded === 0 ? '' : `${share(degraded)} ${verb(degraded)} degraded`;
  const others = degraded === 0 ? '' : `, and ${count(degraded)} ${verb(degraded)} degraded`;
  return `${share(failed)} ${failed === 1 ? 'has' : 'have'} failed${others}`;
}

/** The headlines of the problems that affect all apps on a node, or its knowledge of them. */
const kNodeFaults = new Map([
  ['address', 'This node has lost its address'],
  ['cut_off', 'This node is partitioned from the cluster'],
  ['kernel', 'Load balancing fails on this node'],
  ['self_test', 'Test traffic fails on this node'],
  ['dns', 'DNS fails on this node'],
  ['cluster_conflict', 'This node is in contact with another cluster'],
  ['gossip', 'This node cannot replicate the cluster state'],
  ['state_old', 'This node receives no updates from Mesos'],
  ['edge', 'The ingress fails on this node'],
]);

/** Returns the kind of the node's own fault, if any. An `edge` warning concerns only some apps. */
function nodeFault(problems) {
  const faults = problems.filter(({kind, level}) => kind !== 'edge' || level === 'bad');
  return [...kNodeFaults.keys()].find((kind) => faults.some((problem) => problem.kind === kind));
}

const detail = (text, since = '') => ({text, since});

/**
 * Returns the overall status and its reasons. `seen` is the age of the last response in seconds, or null if there was
 * none. Elapsed time goes in `since`, so that `text` stays constant.
 */
export function health({status, nodes = null, answering, seen}) {
  if (!answering) {
    return {
      level: 'bad',
      mark: '!',
      kind: 'unreachable',
      title: 'Daemon unreachable',
      details: [detail(
          'The kernel continues to balance connections with the last rules it received.',
          seen === null ? 'No response yet' : `Last response ${duration(seen)} ago`)]
    };
  }
  // The daemon determines the problems.
  const problems = Array.isArray(status.problems) ? status.problems : [];
  const found = problems.map(({kind, text, since_seconds: seconds}) => {
    const since = Number.isFinite(seconds) ? `for ${duration(seconds)}` : '';
    return {kind: String(kind), text: String(text), since};
  });
  if (!status.ready) {
    const reasons = (status.not_ready ?? []).map((reason) => detail(reason.charAt(0).toUpperCase() + reason.slice(1)));
    return {
      level: 'bad',
      mark: '!',
      kind: 'not_ready',
      title: 'Not ready',
      details: found.length > 0 ? found : reasons
    };
  }
  const appsTitle = failingAppsTitle(status.apps);
  if (found.length > 0 || appsTitle) {
    const fault = nodeFault(problems);
    const bad = status.apps?.failed > 0 || problems.some((problem) => problem.level === 'bad');
    return {
      level: bad ? 'bad' : 'warn',
      mark: '!',
      kind: bad ? 'unhealthy' : 'degraded',
      nodeFault: fault,
      title: kNodeFaults.get(fault) || appsTitle || (bad ? 'Unhealthy' : 'Degraded'),
      details: found
    };
  }
  const parts = [];
  const from = status.observation ?? {};
  const publisher = (nodes ?? []).find((node) => node.publisher && !node.self);
  if (publisher)
    parts.push(`Cluster state from publisher ${nodeState(publisher).address}`);
  else
    parts.push(from.master ? `Cluster state from Mesos master ${from.master}` : 'Cluster state is complete');
  if (status.agent?.source === 'agent') parts.push(`local tasks from Mesos agent ${status.agent.agent}`);
  if (status.lb?.driver && status.lb.driver !== 'off') parts.push(`driver ${status.lb.driver}`);
  if (status.dns?.listen && status.dns.listen !== 'off')
    parts.push(`DNS on ${[].concat(status.dns.listen).join(', ')}`);
  return {level: 'good', mark: '✓', kind: 'healthy', title: 'Healthy', details: [detail(`${parts.join('; ')}.`)]};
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

const wordsOf = (filter) => filter.toLowerCase().split(/\s+/).filter(Boolean);
const hasAll = (terms, parts) => {
  const text = parts.join(' ').toLowerCase();
  return terms.every((word) => text.includes(word));
};

/** Returns the names of a VIP's apps as in /v1/calls, where a static VIP is `db.external`. */
export const callNames = (vip) =>
    (vip.apps ?? []).map((app) => (shortName(vip).startsWith(`${app}.external:`) ? `${app}.external` : app));

/** Returns `web.marathon:80/tcp`, which identifies a VIP in links and in `/v1/tasks?vip=`. */
export const vipLabel = (vip) => `${shortName(vip)}/${vip.protocol}`;

const isOn = (vip, node) =>
    (vip.nodes ?? []).includes(node) || backendsOf(vip).some((b) => hostOf(b.endpoint) === node);

/**
 * Filters and sorts VIPs: the one selected in `place` first, then by rate if requested, then unhealthy first, then by
 * name.
 */
export function pickVips(vips, {filter, sort, rates, place = {}, idOf = String}) {
  const terms = wordsOf(filter);
  const isNamed = (vip) => place.vip !== undefined && vipLabel(vip) === place.vip;
  const matches = (vip) => (!place.node || isOn(vip, place.node)) &&
      (!place.app || (vip.apps ?? []).some((name) => name === place.app || idOf(name) === place.app)) && hasAll(terms, [
                             vip.vip, vip.address, vip.protocol, ...(vip.apps ?? []), ...(vip.nodes ?? []),
                             ...backendsOf(vip).map((b) => b.endpoint)
                           ]);
  const rows = vips.filter((vip) => isNamed(vip) || matches(vip))
                   .map((vip) => ({vip, state: vipState(vip), rate: rates.of(vipKey(vip)), named: isNamed(vip)}));
  return rows.sort(
      (a, b) => Number(b.named) - Number(a.named) || (sort === 'rate' ? (b.rate || 0) - (a.rate || 0) : 0) ||
          kOrder[a.state.state] - kOrder[b.state.state] || byText(a.vip.vip, b.vip.vip) ||
          byText(a.vip.protocol, b.vip.protocol));
}

/** Returns the address by which tasks refer to a node: its Mesos agent's, or else its gossip address. */
export const nodeHost = (node) =>
    hostOf(/:\d+$/.test(node.agent ?? '') ? node.agent : (node.endpoints ?? [])[0] ?? node.id);

/** Filters and sorts nodes: the one selected in `place` first, then unhealthy first, then by role, then by address. */
export function pickNodes(nodes, {filter = '', place = {}} = {}) {
  const number = (text) => text.replace(/\d+/g, (digits) => digits.padStart(5, '0'));
  const terms = wordsOf(filter);
  return nodes
      .map((node) => ({node, state: nodeState(node), named: place.node !== undefined && nodeHost(node) === place.node}))
      .filter(
          ({node, state, named}) => named ||
              hasAll(terms,
                     [
                       node.id, node.hostname, node.agent, node.version, state.text, node.status,
                       ...(node.endpoints ?? [])
                     ]))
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
