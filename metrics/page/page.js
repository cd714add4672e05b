// The entry point. It declares the data that the page polls, and passes it to the sections.

import './focus.js';

import {daemonTime, get, isResponding, request} from './api.js';
import {AppRecords, namesToRefresh} from './app_records.js';
import {byId, setText} from './dom.js';
import {showFailingApps} from './failing_apps.js';
import {VipFeed} from './feed.js';
import {health, withClusterFailures} from './health.js';
import {startLookup} from './lookup.js';
import {findNode, mergeAddresses, nodeHost} from './model.js';
import {appNames, kMatch, matcher} from './names.js';
import {Nodes} from './nodes.js';
import {isNarrowed, readPlace} from './place.js';
import {ageText, freshnessOf, refresh, showAgeIn, startPolling, watch} from './polling.js';
import {problemLinks, runbookLink, withNodeFault, withOutages} from './problems.js';
import {Rates, totals, vipKey} from './rates.js';
import {TaskList} from './task_list.js';
import {showChanges, showFigures, showHealth, showTop} from './view.js';
import {savedValues, saveValues} from './view_state.js';
import {Vips} from './vips.js';

// The intervals of the expensive requests, in ms. A change in the cluster shortens most of them; see Source.
const kTasksInterval = 10_000;
const kEdgeInterval = 4000;  // each request queries HAProxy
const kNetworksInterval = 4000;
const kCallsInterval = 4000;  // each request queries all nodes
const kAppsInterval = 20_000;
const kQueryInterval = 10_000;  // the diagnosis of an app and the policy query all nodes

const rates = new Rates(), feed = new VipFeed(), appRecords = new AppRecords();
const vipsView = new Vips(rates, appRecords), nodesView = new Nodes(), taskList = new TaskList();
const views = {};  // the modules that are loaded with their first data, by name
let place = readPlace(location.hash);

/** Returns a loader for a Source, which also imports the module that shows the data. */
const withView = (name, load = get) => async (path) => {
  const [view, data] = await Promise.all([import(`./${name}.js`), load(path)]);
  views[name] = view;
  return data;
};

// ---- The overview: these sources are rendered together, so that their sections agree ----

const overview = [];
let hasNewData = false, isStarted = false;

function watchOverview(options) {
  const show = () => {
    hasNewData = true;
    // The next tick renders without the slow responses.
    if (overview.every(({pendingSince}) => pendingSince === null)) queueMicrotask(render);
  };
  overview.push(watch({...options, show}));
  return overview.at(-1);
}

const status = watchOverview({path: () => '/v1/status'});
const hasState = () => status.data !== null && status.data.cluster?.complete !== false;
const nodes = watchOverview({path: () => '/v1/nodes'});
const changes = watchOverview({path: () => '/v1/changes'});
const clusterRevision = () => `${changes.data?.changes[0]?.id} ${status.data?.cluster?.tasks}`;

const vips = watchOverview({
  path: () => (status.data === null || hasState() ? '/v1/vips' : null),
  async load() {
    const all = mergeAddresses(feed.take(await get(feed.path(vipsView.open()))));
    rates.take(Date.now() / 1000, totals(all));
    if (feed.more > 0) vips.expire();
    return all;
  }
});

const failingIds = () => (status.data?.apps?.failing ?? []).map(({id}) => id).join();
const allApps = watchOverview({
  path: () => (hasState() ? '/v1/apps?nodes=all' : null),
  interval: () => (currentStatus()?.apps?.failing.length > 0 ? kQueryInterval : kAppsInterval),
  revision: () => `${status.data.apps?.total} ${failingIds()}`,
  load: withView(
      'apps',
      async (path) => {
        const rows = await get(path) ?? [];
        appRecords.replaceAll(rows);
        return rows;
      })
});

function selectedApps() {
  const match = matcher(place.app ?? '');
  return place.app ? appRecords.rows.filter((row) => match(appNames(row)) === kMatch.exact) : [];
}

/** Its data is true if the request has covered all apps on the screen. */
const visibleApps = watchOverview({
  path: () => (allApps.data?.length > 0 ? '/v1/apps?name=' : null),
  async load(path) {
    const wanted = [...selectedApps().map(({name}) => name), ...views.apps.visibleNames()];
    const names = namesToRefresh(wanted);
    if (names.length > 0) appRecords.replaceNamed(names, await get(path + names.map(encodeURIComponent).join()) ?? []);
    return names.length === new Set(wanted).size;
  }
});

/** Adds the failures that only other nodes' clients see. */
const currentStatus = () =>
    status.data && {...status.data, apps: withClusterFailures(status.data.apps, allApps.data ?? [])};

/** Returns null if gossip is disabled. */
function members() {
  const list = nodes.data?.nodes;
  return !Array.isArray(list) || (list.length === 0 && status.data?.gossip?.enabled === false) ? null : list;
}

/** Returns the place with the node's address, because a link may have another of its names. */
function resolvedPlace() {
  const node = place.node && findNode(members() ?? [], place.node);
  return node ? {...place, node: nodeHost(node)} : place;
}

let latest = {status: null, nodes: null, vips: []};

function showSections() {
  const current = currentStatus(), {more} = feed;
  const rows = withOutages(vips.data ?? [], current, appRecords.rows, vips.data !== null && more === 0);
  latest = {status: current, nodes: members(), vips: rows};
  showTop(latest);
  showFigures({...latest, more, perSecond: rates.sum((vips.data ?? []).map(vipKey))});
  views.apps?.showApps(hasState() ? appRecords.rows : [], current);
  const loadState = !hasState() ? 'no_state' : vips.data === null || more > 0 ? 'loading' : 'complete';
  vipsView.show({vips: withNodeFault(rows, current), loadState, more, nodes: latest.nodes, place: resolvedPlace()});
  nodesView.show(latest.nodes, resolvedPlace());
  showChanges(changes.data?.changes ?? null, daemonTime());
  for (const name of ['edge', 'networks', 'policy'])
    byId(`${name}-section`).hidden = byId(`${name}-place`).hidden = current[name] !== true;
}

function showHeadline(statusAge, isReachable) {
  const isCurrent = statusAge.state !== 'stale';
  const summary = health({...latest, isReachable, isCurrent, age: statusAge.age});
  for (const detail of summary.details) {
    if (detail.kind !== undefined)
      detail.links = problemLinks(detail, latest);
    else if (summary.kind === 'not_ready' || summary.kind === 'waiting')
      detail.links = [runbookLink()];
  }
  showHealth(summary);
  showFailingApps(
      isCurrent ? latest.status.apps?.failing ?? [] : [], allApps.data ?? [], latest.nodes, summary.nodeFault);
}

let shownState = null;
function render() {
  const statusAge = freshnessOf(status), isReachable = isResponding(Date.now()) && !status.hasFailed;
  const isLoading = (source) => source.isNeeded && freshnessOf(source).state === 'loading';
  isStarted ||= statusAge.state !== 'loading' && ![vips, nodes, changes].some(isLoading);
  if (!isStarted) return;
  const hasChanged = hasNewData || statusAge.state === 'stale' || shownState === 'stale';
  if (hasNewData && status.data !== null) showSections();
  if (hasChanged) showHeadline(statusAge, isReachable);
  [hasNewData, shownState] = [false, statusAge.state];
  setText(byId('fresh'), isReachable ? ageText(statusAge) || 'live' : 'disconnected');
  byId('figures').dataset.freshness = statusAge.state;
  refresh();  // other sources depend on the overview
}

showAgeIn(byId('vips'), () => vips);
showAgeIn(byId('nodes'), () => nodes);
showAgeIn(byId('changes'), () => changes);
showAgeIn(byId('apps'), () => (visibleApps.data && freshnessOf(allApps).state !== 'stale' ? visibleApps : allApps));

// ---- The sections that have their own source ----

/** `heading` is the ID of the section's heading. */
function watchSection(heading, options) {
  const source = watch(options);
  showAgeIn(byId(heading), () => source);
  return source;
}

watchSection('tasks', {
  path: () => (isStarted ? taskList.path(resolvedPlace()) : null),
  interval: kTasksInterval,
  revision: clusterRevision,
  show: (tasks) => taskList.show(tasks)
});

const hasAppView = () => Boolean(place.app) && !isNarrowed(place);
watchSection('app', {
  path: () => (hasAppView() ? `/v1/diagnosis/app?app=${encodeURIComponent(place.app)}&probe=true` : null),
  interval: kQueryInterval,
  isFixed: true,  // the daemon spends the time waiting for probes
  revision: () =>
      selectedApps().map(({tasks, health}) => [tasks, health.usable, health.wanted, health.status.reason]).join(),
  // The daemon explains an unknown app in plain text.
  load: withView('apps', (path) => request(path).then((reply) => (reply.ok ? reply.json() : reply.text()))),
  show: (app) => views.apps?.showApp(app)
});

watchSection('edge', {
  path: () => (status.data?.edge === true ? '/v1/edge' : null),
  interval: kEdgeInterval,
  revision: clusterRevision,
  load: withView('edge'),
  show: (edge) => edge && views.edge.showEdge(edge)
});

watchSection('networks', {
  path: () => (isStarted && status.data?.networks === true ? '/v1/networks' : null),
  interval: kNetworksInterval,
  load: withView('networks'),
  show: (networks) => networks && views.networks.showNetworks(networks, members() ?? [])
});

/** The next two sections show app IDs. */
const knowsApps = () => hasState() && (allApps.data !== null || allApps.hasFailed);

watchSection('policy', {
  path: () => (knowsApps() && status.data.policy === true ? '/v1/policy' : null),
  interval: kQueryInterval,
  revision: () => (members() ?? []).map((node) => node.status).join(),
  load: withView('policy'),
  show: (policy) => policy && views.policy.showPolicy(policy, appRecords.idOf)
});

const calls = watchSection('calls', {
  path: () => (isStarted && knowsApps() && !byId('calls-inside').hidden ? '/v1/calls' : null),
  interval: kCallsInterval,
  load: withView('calls'),
  show: showCalls
});

function showCalls() {
  if (calls.data) views.calls.showCalls(calls.data, latest, place.calls, appRecords.idOf);
}

/** While the service map is hidden, the page does not make the nodes count their connections. */
function openCalls(open) {
  byId('calls-inside').hidden = !open;
  byId('calls-open').setAttribute('aria-expanded', String(open));
  byId('calls-open').textContent = open ? 'Hide' : 'Show';
  saveValues('map', open ? [] : ['hidden']);
  refresh();
}
byId('calls-open').addEventListener('click', () => openCalls(byId('calls-inside').hidden));
byId('calls-place').addEventListener('click', () => openCalls(true));

// ---- Navigation ----

function applyFragment() {
  const formerApp = hasAppView() && place.app;
  place = readPlace(location.hash);
  byId('app-section').hidden = !hasAppView();
  if (place.app !== formerApp) setText(byId('app-name'), place.app ?? '');
  if (hasAppView()) byId('app').focus();
  taskList.go(place);
  vipsView.follow(place.vip);
  if (place.calls) openCalls(true);
  hasNewData = true;
  render();
  showCalls();
  if (place.calls && !byId('calls-inside').contains(document.activeElement)) goTo(byId('calls'));
}
window.addEventListener('hashchange', applyFragment);

function goTo(target) {
  target.focus({preventScroll: true});
  target.scrollIntoView();
}

document.addEventListener('click', ({target}) => {
  // A link to the current selection causes no hashchange.
  if (location.hash.includes('=') && target.closest('a')?.href === location.href) setTimeout(applyFragment);
});

// Navigation links scroll without changing the fragment, which holds the selection.
byId('places').addEventListener('click', (event) => {
  const target = event.target.closest('a')?.hash && byId(event.target.closest('a').hash.slice(1));
  if (!target) return;
  event.preventDefault();
  goTo(target);
});

document.addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.altKey || event.target.matches('input')) return;
  event.preventDefault();
  byId('vips-filter').focus();
});

startLookup(() => status.data?.dns?.serial);
if (savedValues('map').includes('hidden')) openCalls(false);
startPolling(render);
if (location.hash !== '') applyFragment();
