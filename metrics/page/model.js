// Derives the displayed data from the daemon's responses. No DOM access; tests/page runs it in Node.js.

import {hostOf} from './place.js';
import {vipKey} from './rates.js';

const kPoll = 2000;      // ms
const kMaxPoll = 30_000; // ms; older data would wrongly look live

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

const kBackendLabels = {
  active: 'active', slow_start: 'slow start', standby: 'standby (closer backends preferred)', draining: 'draining', ejected: 'ejected',
  not_programmed: 'not in the kernel yet', updating: 'update pending', last_resort: 'last resort',
  unhealthy: 'unhealthy', host_down: 'host down', agent_unseen: 'Mesos agent unreachable', unchecked: 'awaiting health check',
  drained: 'drained by an operator', replaced: 'replaced', superseded: 'superseded by a newer instance',
};

/** Returns the reason why a task should get no connections, as a key of kBackendLabels, or undefined. */
function taskFailure(task) {
  if (['drained', 'replaced', 'superseded'].includes(task?.exclusion)) return task.exclusion;
  if (task?.host_down) return 'host_down';
  if (task?.agent_unseen) return 'agent_unseen';
  if (task?.state === 'TASK_KILLING') return undefined;  // Health checks are expected to fail during shutdown.
  return task?.health === 'unhealthy' ? 'unhealthy' : task?.health === 'pending' ? 'unchecked' : undefined;
}

function backendKind(backend, task) {
  const failure = taskFailure(task);
  if (backend.ejected) return 'ejected';
  if (backend.pending) return backend.weight === 0 ? 'not_programmed' : 'updating';
  if (backend.weight === 0) return backend.standby ? 'standby' : failure ?? 'draining';
  if (failure) return 'last_resort';
  return backend.starting ? 'slow_start' : 'active';
}

/** Returns {kind, text, out}. `out` is true if the backend is failing or out of rotation. `task`, if known, adds the reason. */
export function backendState(backend, task) {
  const kind = backendKind(backend, task);
  const out = !['active', 'slow_start', 'standby', 'updating'].includes(kind);
  return {kind, out, text: kind === 'active' && backend.weight !== 1 ? `weight ${backend.weight}` : kBackendLabels[kind]};
}

/** Returns the state `good` (serving), `warn` (some backends are out of rotation) or `bad` (no usable backend). */
export function vipState(vip) {
  const backends = vip.backend ?? [];
  const serving = backends.filter((b) => b.weight > 0 && !b.ejected).length;
  if (vip.quarantined) return {state: 'bad', serving, text: 'rejected by the kernel'};
  if (backends.length === 0) return {state: 'bad', serving, text: 'no backends'};
  if (serving === 0 && backends.some((b) => b.pending)) return {state: 'bad', serving, text: kBackendLabels.not_programmed};
  if (serving === 0 || vip.unserved) return {state: 'bad', serving, text: 'no healthy backend'};
  const standby = backends.filter((b) => b.weight === 0 && b.standby && !b.ejected && !b.pending).length;
  const text = serving < backends.length ? `${serving} of ${backends.length}` : String(serving);
  return {state: serving + standby < backends.length ? 'warn' : 'good', serving, text};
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
  if (node.publisher) roles.push('publisher');
  else if (node.observer) roles.push('standby');
  if (state !== 'good') roles.unshift(text);
  const address = String((node.endpoints ?? [])[0] ?? node.id).replace(/:61420$/, '');
  return {state, text: roles.join(', '), address};
}

const detail = (text, since = '') => ({text, since});

/**
 * Returns the overall status and its reasons. `seen` is the age of the last response in seconds, or null if there was
 * none. Elapsed time goes in `since`, so that `text` stays constant.
 */
export function health({status, nodes = null, answering, seen}) {
  if (!answering) {
    return {level: 'bad', mark: '!', kind: 'unreachable', title: 'Daemon unreachable',
      details: [detail('The kernel continues to balance connections with the last rules it received.',
        seen === null ? 'No response yet' : `Last response ${duration(seen)} ago`)]};
  }
  // The daemon determines the problems. An older daemon reports only readiness.
  const found = (Array.isArray(status.problems) ? status.problems : [])
    .map(({kind, text, since_seconds: since}) => ({kind: String(kind), text: String(text), since: Number.isFinite(since) ? `for ${duration(since)}` : ''}));
  if (!status.ready) {
    const reasons = (status.not_ready ?? []).map((reason) => detail(reason.charAt(0).toUpperCase() + reason.slice(1)));
    return {level: 'bad', mark: '!', kind: 'not_ready', title: 'Not ready', details: found.length > 0 ? found : reasons};
  }
  if (found.length > 0) {
    const bad = status.problems.some((problem) => problem.level === 'bad');
    return {level: bad ? 'bad' : 'warn', mark: '!', kind: bad ? 'unhealthy' : 'degraded', title: bad ? 'Unhealthy' : 'Degraded', details: found};
  }
  const parts = [];
  const from = status.observation ?? {};
  const publisher = (nodes ?? []).find((node) => node.publisher && !node.self);
  if (publisher) parts.push(`Cluster state from publisher ${nodeState(publisher).address}`);
  else parts.push(from.master ? `Cluster state from Mesos master ${from.master}` : 'Cluster state is complete');
  if (status.agent?.source === 'agent') parts.push(`local tasks from Mesos agent ${status.agent.agent}`);
  if (status.lb?.driver && status.lb.driver !== 'off') parts.push(`driver ${status.lb.driver}`);
  if (status.dns?.listen && status.dns.listen !== 'off') parts.push(`DNS on ${[].concat(status.dns.listen).join(', ')}`);
  return {level: 'good', mark: '✓', kind: 'healthy', title: 'Healthy', details: [detail(`${parts.join('; ')}.`)]};
}

const kOrder = {bad: 0, warn: 1, good: 2, quiet: 3};
const byText = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

const wordsOf = (filter) => filter.toLowerCase().split(/\s+/).filter(Boolean);
const hasAll = (words, parts) => {
  const text = parts.join(' ').toLowerCase();
  return words.every((word) => text.includes(word));
};

/** Returns the names of a VIP's apps as in /v1/calls, where a static VIP is `db.external`. */
export const callNames = (vip) => (vip.apps ?? []).map((app) => (shortName(vip).startsWith(`${app}.external:`) ? `${app}.external` : app));

/** Returns `web.marathon:80/tcp`, which identifies a VIP in links and in `/v1/tasks?vip=`. */
export const vipLabel = (vip) => `${shortName(vip)}/${vip.protocol}`;

const isOn = (vip, node) => (vip.nodes ?? []).includes(node) || (vip.backend ?? []).some((b) => hostOf(b.endpoint) === node);

/** Filters and sorts VIPs: the one selected in `place` first, then by rate if requested, then unhealthy first, then by name. */
export function pickVips(vips, {filter, sort, rates, place = {}}) {
  const words = wordsOf(filter);
  const isNamed = (vip) => place.vip !== undefined && vipLabel(vip) === place.vip;
  const matches = (vip) => (!place.node || isOn(vip, place.node)) && (!place.app || (vip.apps ?? []).includes(place.app)) &&
    hasAll(words, [vip.vip, vip.address, vip.protocol, ...(vip.apps ?? []), ...(vip.nodes ?? []), ...(vip.backend ?? []).map((b) => b.endpoint)]);
  const rows = vips.filter((vip) => isNamed(vip) || matches(vip))
    .map((vip) => ({vip, state: vipState(vip), rate: rates.of(vipKey(vip)), named: isNamed(vip)}));
  return rows.sort((a, b) => Number(b.named) - Number(a.named) || (sort === 'rate' ? (b.rate || 0) - (a.rate || 0) : 0) ||
    kOrder[a.state.state] - kOrder[b.state.state] || byText(a.vip.vip, b.vip.vip) || byText(a.vip.protocol, b.vip.protocol));
}

/** Returns the address by which tasks refer to a node: its Mesos agent's, or else its gossip address. */
export const nodeHost = (node) => hostOf(/:\d+$/.test(node.agent ?? '') ? node.agent : (node.endpoints ?? [])[0] ?? node.id);

/** Filters and sorts nodes: the one selected in `place` first, then unhealthy first, then by role, then by address. */
export function pickNodes(nodes, {filter = '', place = {}} = {}) {
  const number = (text) => text.replace(/\d+/g, (digits) => digits.padStart(5, '0'));
  const words = wordsOf(filter);
  return nodes.map((node) => ({node, state: nodeState(node), named: place.node !== undefined && nodeHost(node) === place.node}))
    .filter(({node, state, named}) => named || hasAll(words, [node.id, node.agent, node.version, state.text, node.status, ...(node.endpoints ?? [])]))
    .sort((a, b) => Number(b.named) - Number(a.named) || kOrder[a.state.state] - kOrder[b.state.state] || roleRank(b.node) - roleRank(a.node) ||
      byText(number(a.state.address), number(b.state.address)));
}
const roleRank = (node) => (node.self ? 4 : 0) + (node.publisher ? 2 : 0) + (node.observer ? 1 : 0);

/** Returns the nodes that should be alive, which excludes those that left gracefully. */
export const expectedNodes = (nodes) => nodes.filter((node) => node.status !== 'left');

/** Returns the value and unit of the "Last Mesos update" figure. */
export function stateAge({status, nodes}) {
  const age = status.observation?.last_event_seconds;
  if (Number.isFinite(age)) return {value: duration(age), unit: 'ago'};
  const publisher = (nodes ?? []).find((node) => node.publisher && !node.self);
  if (publisher) return {value: 'Relayed', unit: `by ${nodeState(publisher).address}`};
  return {value: '–', unit: 'none yet'};
}
