// The entry point. While the page is visible, it polls the daemon every two seconds (see pause()) and renders the
// result.

import {byId} from './dom.js';
import {showFailingApps} from './failing_apps.js';
import {VipFeed} from './feed.js';
import {health, mergeAddresses, pause, withClusterFailures} from './model.js';
import {Nodes} from './nodes.js';
import {isNarrowed, readPlace} from './place.js';
import {problemLinks, runbookLink, withOutages} from './problems.js';
import {Rates, totals, vipKey} from './rates.js';
import {TaskList} from './task_list.js';
import {showChanges, showFigures, showHealth, showLookup, showTop} from './view.js';
import {Vips} from './vips.js';

const kTimeout = 15_000;   // ms per request
const kTypingPause = 250;  // ms
const kMaxRecords = 100;

const kTasksPause = 10_000;   // ms; the list is long and rarely changes
const kEdgePause = 5000;      // ms; each request queries HAProxy
const kNetworksPause = 5000;  // ms; rarely changes
const kCallsPause = 4000;     // ms; each request queries all nodes
const kAppsPause = 20_000;    // ms; the list is long and rarely changes
const kQueryPause = 10_000;   // ms; the diagnosis of an app and the policy query all nodes

const rates = new Rates();
const feed = new VipFeed();
let appIds = new Map();  // by the names in /v1/vips, /v1/calls and /v1/policy
const idOf = (name) => appIds.get(name) ?? name;
const vipsView =
    new Vips(rates, (label) => get(`/v1/diagnosis/vips?vip=${encodeURIComponent(label)}`).catch(() => null), idOf);
const nodesView = new Nodes();
const taskList = new TaskList();
let lastAnswer = null;  // ms
let latest = null;
let place = {};

const absent = new Set();  // paths that returned 404; retried when the page becomes visible again

/** Returns the JSON at `path`, or null for a 404. */
async function get(path) {
  const name = path.split('?')[0];
  if (absent.has(name)) return null;
  // no-cache makes the browser revalidate its copy, so an unchanged response is a 304.
  const reply = await fetch(`.${path}`, {signal: AbortSignal.timeout(kTimeout), cache: 'no-cache'});
  if (reply.status === 404) {
    absent.add(name);
    return null;
  }
  if (!reply.ok) throw new Error(`${path} returned HTTP ${reply.status}`);
  return reply.json();
}

async function fetchState() {
  const vipsRequest =
      get(feed.path(vipsView.open())).catch((error) => error);  // 503 while the cluster is not known yet
  const [status, vips, nodes, changes] =
      await Promise.all([get('/v1/status'), vipsRequest, get('/v1/nodes'), get('/v1/changes')]);
  const known = status.cluster?.complete !== false;
  if (vips instanceof Error && known) throw vips;
  lastAnswer = Date.now();
  const alone = !Array.isArray(nodes?.nodes) || (nodes.nodes.length === 0 && status.gossip?.enabled === false);
  latest = {
    status: {...status, apps: withClusterFailures(status.apps, apps)},
    vips: known && vips ? mergeAddresses(feed.take(vips)) : [],
    more: feed.more,
    nodes: alone ? null : nodes.nodes,
    changes: changes?.changes ?? null
  };
  rates.take(lastAnswer / 1000, totals(latest.vips));
}

let tasksFetchedAt = 0;  // ms
async function refreshTasks() {
  const path = taskList.path();
  if (path === null || Date.now() - tasksFetchedAt < kTasksPause) return;
  tasksFetchedAt = Date.now();
  const tasks = await get(path).catch(() => null);
  if (tasks && path === taskList.path()) taskList.show(tasks);
}

let apps = [], appsFetchedAt = 0;  // ms
let failingIds = '';               // at that time
async function refreshApps() {
  if (latest.status.cluster?.complete === false) return;
  const ids = (latest.status.apps?.failing ?? []).map(({id}) => id).join();
  if (ids !== failingIds || Date.now() - appsFetchedAt >= (ids === '' ? kAppsPause : kQueryPause)) {
    appsFetchedAt = Date.now();
    failingIds = ids;
    apps = await get('/v1/apps?nodes=all').catch(() => null) ?? apps;
    appIds = new Map();
    for (const {id, name} of apps) appIds.set(name, appIds.has(name) && appIds.get(name) !== id ? name : id);
  }
  if (apps.length > 0 || !byId('apps-section').hidden) (await import('./apps.js')).showApps(apps, latest.status);
}

/** Returns the app's diagnosis, for which the daemon tests the app's ports, or a message. */
async function fetchApp(app) {
  const reply = await fetch(
      `./v1/diagnosis/app?app=${encodeURIComponent(app)}&probe=true`, {signal: AbortSignal.timeout(kTimeout)});
  return reply.ok ? reply.json() : reply.text();
}

let appFetchedAt = 0;  // ms
async function refreshApp() {
  const {app} = place;
  if (byId('app-section').hidden || Date.now() - appFetchedAt < kQueryPause) return;
  appFetchedAt = Date.now();
  const [view, found] = await Promise.all([import('./apps.js'), fetchApp(app)]).catch(() => []);
  if (view && app === place.app) view.showApp(found);
}

function selectApp() {
  byId('app-section').hidden = !place.app || isNarrowed(place);
  byId('app-name').textContent = place.app ?? '';
  byId('app-empty').textContent = 'Loading the diagnosis…';
  byId('app-parts').hidden = true;
  byId('app-parts').replaceChildren();
  if (!byId('app-section').hidden) byId('app').focus();
  appFetchedAt = 0;
  refreshApp();
}

let policyFetchedAt = 0;  // ms
async function refreshPolicy() {
  const isOn = latest.status.policy === true;
  byId('policy-section').hidden = byId('policy-place').hidden = !isOn;
  if (!isOn || Date.now() - policyFetchedAt < kQueryPause) return;
  policyFetchedAt = Date.now();
  const [view, policy] = await Promise.all([import('./policy.js'), get('/v1/policy')]).catch(() => []);
  if (policy) view.showPolicy(policy, idOf);
}

let edgeFetchedAt = 0;  // ms
async function refreshEdge() {
  const isEdge = latest.status.edge === true;
  byId('edge-section').hidden = byId('edge-place').hidden = !isEdge;
  if (!isEdge || Date.now() - edgeFetchedAt < kEdgePause) return;
  edgeFetchedAt = Date.now();
  const [view, edge] = await Promise.all([import('./edge.js'), get('/v1/edge')]).catch(() => []);
  if (edge) view.showEdge(edge);
}

let networksFetchedAt = 0;  // ms
async function refreshNetworks() {
  const some = latest.status.networks === true;
  byId('networks-section').hidden = byId('networks-place').hidden = !some;
  if (!some || Date.now() - networksFetchedAt < kNetworksPause) return;
  networksFetchedAt = Date.now();
  const [view, networks] = await Promise.all([import('./networks.js'), get('/v1/networks')]).catch(() => []);
  if (networks) view.showNetworks(networks, latest.nodes ?? []);
}

let callsFetchedAt = 0;  // ms
async function refreshCalls() {
  if (byId('calls-inside').hidden || !latest || latest.status.cluster?.complete === false ||
      Date.now() - callsFetchedAt < kCallsPause)
    return;
  callsFetchedAt = Date.now();
  const [view, calls] = await Promise.all([import('./calls.js'), get('/v1/calls')]).catch(() => []);
  if (calls) view.showCalls(calls, latest, place.calls, idOf);
}

/** While the service map is hidden, the page does not make the nodes count their connections. */
function openCalls(open) {
  byId('calls-inside').hidden = !open;
  byId('calls-open').setAttribute('aria-expanded', String(open));
  byId('calls-open').textContent = open ? 'Hide' : 'Show';
  callsFetchedAt = 0;
  refreshCalls();
}
byId('calls-open').addEventListener('click', () => openCalls(byId('calls-inside').hidden));
byId('calls-place').addEventListener('click', () => openCalls(true));

function applyFragment() {
  place = readPlace(location.hash);
  vipsView.go(place);
  if (latest) nodesView.show(latest.nodes, place);
  taskList.go(place);
  selectApp();
  if (place.calls || !byId('calls-inside').hidden) openCalls(true);
  if (place.calls) byId('calls').scrollIntoView({block: 'nearest'});
  tasksFetchedAt = 0;
  refreshTasks();
}
window.addEventListener('hashchange', applyFragment);

function show(answering) {
  document.body.classList.toggle('stale', !answering);
  const seen = lastAnswer === null ? null : (Date.now() - lastAnswer) / 1000;
  const summary = health({...latest, answering, seen});
  const vips = answering ? withOutages(latest.vips, latest.status, apps, latest.more === 0) : [];
  for (const detail of summary.details) {
    if (detail.kind !== undefined)
      detail.links = problemLinks(detail, {...latest, vips});
    else if (summary.kind === 'not_ready')
      detail.links = [runbookLink()];
  }
  showHealth(summary);
  showFailingApps(answering ? latest.status.apps?.failing ?? [] : [], apps, latest?.nodes, summary.nodeFault);
  byId('fresh').textContent = answering ? 'live' : 'disconnected';
  if (!answering) return;
  showTop(latest);
  const perSecond = rates.sum(latest.vips.map(vipKey));
  showFigures({...latest, vips, perSecond});
  vipsView.show(vips, latest.status.cluster?.complete !== false, latest.more);
  nodesView.show(latest.nodes, place);
  refreshTasks();
  refreshApp();
  refreshEdge();
  refreshNetworks();
  refreshApps().catch(() => {}).then(() => Promise.all([refreshCalls(), refreshPolicy()]));  // these two show app IDs
  showChanges(latest.changes);
}

let timer = null;
async function poll() {
  clearTimeout(timer);
  const began = Date.now(), isFirst = lastAnswer === null || feed.more > 0;
  let answering = true;
  try {
    await fetchState();
  } catch {
    answering = false;
    absent.clear();
  }
  show(answering);
  const wait = answering && feed.more > 0 ?
      0 :
      pause(isFirst ? 0 : Date.now() - began, answering);  // do not back off for the initial full list
  timer = document.hidden ? null : setTimeout(poll, wait);
}
document.addEventListener('visibilitychange', () => {
  if (document.hidden || timer !== null) return;
  absent.clear();
  poll();
});

let latestLookup = 0;
async function lookup() {
  const name = byId('lookup-name').value.trim();
  const lookupId = ++latestLookup;
  if (name === '') return showLookup([], 'Enter a full or partial DNS name.');
  let answer;
  try {
    answer = await get(`/v1/records?contains=${encodeURIComponent(name)}&limit=${kMaxRecords}`);
  } catch {
    answer = null;
  }
  if (lookupId !== latestLookup) return;  // superseded by newer input
  if (answer === null) return showLookup([], 'Lookup failed: the daemon did not return a result. Try again.');
  const exact = name.toLowerCase().replace(/\.$/, '');
  const isExact = (record) => record.name.replace(/\.$/, '') === exact;
  const found = [...answer.records].sort((a, b) => Number(isExact(b)) - Number(isExact(a)));
  const more =
      answer.more ? ` Only the first ${kMaxRecords} are shown. Enter more of the name to narrow the search.` : '';
  showLookup(
      found,
      found.length > 0 ?
          `${found.length} ${found.length === 1 ? 'record' : 'records'}.${more}` :
          'No matching records in the cluster zones. Queries for other zones are forwarded to the upstream servers.');
}
let typing = null;
byId('lookup-name').addEventListener('input', () => {
  clearTimeout(typing);
  typing = setTimeout(lookup, kTypingPause);
});
byId('lookup-form').addEventListener('submit', (event) => {
  event.preventDefault();
  clearTimeout(typing);
  lookup();
});

document.addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.altKey || event.target.matches('input')) return;
  event.preventDefault();
  byId('vips-filter').focus();
});

// Navigation links scroll without changing the fragment, which holds the selection.
byId('places').addEventListener('click', (event) => {
  const target = event.target.closest('a')?.hash && byId(event.target.closest('a').hash.slice(1));
  if (!target) return;
  event.preventDefault();
  target.focus();
  target.scrollIntoView();
});

if (location.hash !== '') applyFragment();
poll();
