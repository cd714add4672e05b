// Links from a problem in /v1/status to the VIPs or nodes that it affects, and to its runbook section. Also marks
// the VIPs that have an outage.

import {levelOf, nodeHost, shortName, vipLabel} from './model.js';
import {hostOf, linkTo} from './place.js';

const kOverviewSection = 'what-muster-status-says-first';  // The table of all problem kinds.

/** The anchor in docs/runbook.md for each problem kind. */
export const kRunbookSections = new Map(Object.entries({
  address: 'missing-address',
  no_state: 'the-state-is-old',
  kernel: 'the-kernel-does-not-hold-what-it-should',
  self_test: 'the-self-test-fails',
  left_behind: 'the-kernel-does-not-hold-what-it-should',
  rules_changed: 'rules-come-back-or-vanish',
  dns: 'a-name-is-not-found',
  cluster_conflict: 'cluster-conflict',
  cut_off: 'nodes-do-not-see-each-other',
  gossip: 'nodes-do-not-see-each-other',
  state_old: 'the-state-is-old',
  agent_silent: 'the-agent-does-not-answer',
  marathon: 'marathon-does-not-answer',
  tasks_held: 'the-state-is-old',
  old_release: 'nodes-do-not-see-each-other',
  nodes_down: 'nodes-do-not-see-each-other',
  agents_unseen: 'many-backends-are-gone',
  agents_untold: 'connections-go-to-a-task-that-is-gone',
  vips_declared: kOverviewSection,
  vips_single: kOverviewSection,
  vips_empty: 'a-vip-refuses-connections',
  edge: 'nobody-gets-in-from-outside',
  route_shadowed: 'route-conflict',
  networks: 'a-container-is-not-reached',
  bgp: 'bgp-failures',
  direct_return: 'bgp-failures',
  docker: 'docker-containers',
  policy: 'network-policy',
  ports: 'a-node-runs-out-of-ports-or-connections',
  limits: 'a-node-runs-out-of-ports-or-connections',
  descriptors: 'the-daemon-does-not-run',
  upstreams: 'names-outside-the-cluster-fail',
  resolver: 'the-system-resolver-bypasses-muster',
  config: 'invalid-configuration',
  not_saved: 'the-state-is-not-saved',
  certificates: 'a-certificate-ends',
  namespaces: kOverviewSection,
}));

const kVipsSection = {
  text: 'VIPs',
  href: '#vips'
};
const kNodesSection = {
  text: 'Nodes',
  href: '#nodes'
};
/** The page section for a problem that mentions no VIP or node. Kinds that are not listed affect the local node. */
const kPageSections = new Map(Object.entries({
  vips_declared: kVipsSection,
  vips_single: kVipsSection,
  vips_empty: kVipsSection,
  tasks_held: kVipsSection,
  cut_off: kNodesSection,
  gossip: kNodesSection,
  old_release: kNodesSection,
  nodes_down: kNodesSection,
  cluster_conflict: kNodesSection,
  agents_unseen: kNodesSection,
  agents_untold: kNodesSection,
  edge: {text: 'Ingress', href: '#edge'},
  route_shadowed: {text: 'Ingress', href: '#edge'},
  policy: {text: 'Network policy', href: '#policy'},
  networks: {text: 'Overlay networks', href: '#networks'},
}));

export const runbookLink = (kind) =>
    ({text: 'Runbook', href: `runbook#${kRunbookSections.get(kind) ?? kOverviewSection}`});

const vipLink = (label) => ({text: `VIP ${label}`, href: linkTo({vip: label})});
const nodeLink = (host) => ({text: `Node ${host}`, href: linkTo({node: host})});

/**
 * Splits a message into words without surrounding punctuation. Matching whole words keeps 10.0.0.1 from
 * matching 10.0.0.12.
 */
const identifiersIn = (text) => new Set(String(text).split(/[\s,;()"'`]+/).map((word) => word.replace(/[.:]$/, '')));

/** Returns the VIPs whose label, name or address occurs in the problem's text. */
function mentionedVips(problem, vips) {
  const words = identifiersIn(problem.text);
  return vips.filter(
      (vip) => [vipLabel(vip), shortName(vip), vip.vip, ...String(vip.address).split(' ')].some(
          (name) => words.has(name)));
}

/**
 * Shows the outages of failed apps in the list of VIPs. In a crash loop, a VIP is missing while its app has no task,
 * and looks healthy while a task starts. `isComplete` is false if some VIPs have not been fetched yet.
 */
export function withOutages(vips, status, apps, isComplete) {
  const failedApps = new Map();  // by VIP label
  // The status is newer than the list of apps, but may be truncated.
  for (const app of new Map([...apps, ...status.apps?.failing ?? []].map((one) => [one.id, one])).values()) {
    if (app.health.status.state !== 'failed' || !(status.apps?.failed > 0)) continue;
    for (const label of app.health.vips ?? []) failedApps.set(label, app);
  }
  if (failedApps.size === 0) return vips;
  const outage = ({health}) =>
      ({state: 'failed', reason: health.status.reason, usable: 0, total: health.wanted, status: health.status});
  // An app can also fail while its VIP works, so only the daemon's problem overrides the state of a listed VIP.
  const problems = (status.problems ?? []).filter(({kind}) => kind === 'vips_empty');
  const empty = new Set(problems.flatMap((problem) => mentionedVips(problem, vips)));
  const rows = vips.map((vip) => {
    const app = failedApps.get(vipLabel(vip));
    failedApps.delete(vipLabel(vip));
    return app && empty.has(vip) && vip.state !== 'failed' ? {...vip, ...outage(app)} : vip;
  });
  for (const [label, app] of isComplete ? failedApps : []) {
    const [name, protocol] = label.split('/');
    rows.push({vip: name, address: name, protocol, apps: [app.name], ...outage(app)});
  }
  return rows;
}

/** The problems that the daemon's diagnosis adds to every VIP and app, with the resulting state. */
const kStateProblems = new Map(Object.entries(
    {kernel: 'failed', cluster_conflict: 'degraded', cut_off: 'degraded', gossip: 'degraded', state_old: 'degraded'}));

/** Returns {state, reason} if a problem of this node makes all its VIPs unusable or unreliable. */
export function nodeVerdict({problems, self_test: tests = []}) {
  const kinds = Array.isArray(problems) ? problems.map(({kind}) => kind) : [];
  if (kinds.includes('self_test') && tests.some(({path, result}) => path === 'host_vip' && result === 'failed'))
    return {state: 'failed', reason: 'self_test'};
  const reason = [...kStateProblems.keys()].find((kind) => kinds.includes(kind));
  return reason && {state: kStateProblems.get(reason), reason};
}

/** Gives the healthy VIPs the state that their diagnosis has while the node has a problem. */
export function withNodeFault(vips, status) {
  const verdict = nodeVerdict(status);
  if (!verdict) return vips;
  return vips.map((vip) => {
    const total = vip.backend?.length ?? 0;
    return levelOf(vip.state) === 'good' ? {...vip, ...verdict, usable: total, total} : vip;
  });
}

function mentionedNodes(problem, nodes) {
  const hosts = new Set([...identifiersIn(problem.text)].flatMap((word) => [word, hostOf(word)]));
  return nodes.filter(
      (node) => [nodeHost(node), ...(node.endpoints ?? []).map(hostOf)].some((host) => hosts.has(host)));
}

/**
 * Returns [{text, href}]: the affected VIPs and nodes, then the runbook section. Relies on identifiers only, not on
 * wording.
 */
export function problemLinks(problem, {status, vips, nodes}) {
  const hosts = new Set(mentionedNodes(problem, nodes ?? []).map(nodeHost));
  const links = [...mentionedVips(problem, vips).map(vipLabel).map(vipLink), ...[...hosts].map(nodeLink)];
  if (links.length === 0) {
    const self = nodes?.find((node) => node.self);
    const localHost = self ? nodeHost(self) : status.node?.addresses?.[0];
    links.push(kPageSections.get(problem.kind) ?? (localHost ? nodeLink(localHost) : kNodesSection));
  }
  return [...links, runbookLink(problem.kind)];
}
