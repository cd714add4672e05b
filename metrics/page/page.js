// Asks the daemon every two seconds, or as pause() says, while the page is in sight, and shows what it says.

import {by} from './dom.js';
import {VipFeed} from './feed.js';
import {health, pause} from './model.js';
import {Nodes} from './nodes.js';
import {readPlace} from './place.js';
import {mentionedVips, problemLinks, runbookLink} from './problems.js';
import {Rates, totals, vipKey} from './rates.js';
import {TaskList} from './task_list.js';
import {showChanges, showFigures, showHealth, showLookup, showTop} from './view.js';
import {Vips} from './vips.js';

const kLimit = 15_000;    // ms for one answer
const kTypingPause = 250; // ms
const kMaxRecords = 100;

const kTasksPause = 10_000; // ms; a long list, which changes seldom
const kEdgePause = 5000;    // ms; HAProxy is asked each time
const kNetworksPause = 5000; // ms; seldom news
const kCallsPause = 4000;   // ms; nodes are asked each time

const rates = new Rates();
const feed = new VipFeed();
const vipsView = new Vips(rates, (label) => get(`/v1/tasks?vip=${encodeURIComponent(label)}`).catch(() => null));
const nodesView = new Nodes();
const taskList = new TaskList();
let lastAnswer = null;  // ms
let latest = null;
let place = {};

const absent = new Set();  // what this daemon does not have; asked again when the page is looked at anew

/** The JSON at `path`; null if there is nothing at it. */
async function get(path) {
  const name = path.split('?')[0];
  if (absent.has(name)) return null;
  // no-cache: the browser sends what it has for comparison, and gets a 304 if that is still the same.
  const reply = await fetch(`.${path}`, {signal: AbortSignal.timeout(kLimit), cache: 'no-cache'});
  if (reply.status === 404) {
    absent.add(name);
    return null;
  }
  if (!reply.ok) throw new Error(`${path} returned HTTP ${reply.status}`);
  return reply.json();
}

/** Flags the VIPs of the problem vips_empty. Their last resort backends look healthy in /v1/vips. */
function markUnservedVips({status, vips}) {
  const problems = Array.isArray(status.problems) ? status.problems.filter(({kind}) => kind === 'vips_empty') : [];
  const unserved = new Set(problems.flatMap((problem) => mentionedVips(problem, vips)));
  for (const vip of vips) vip.unserved = unserved.has(vip);
}

async function ask() {
  const asked = get(feed.path(vipsView.open())).catch((error) => error);  // 503 while the cluster is not known yet
  const [status, vips, nodes, changes] = await Promise.all([get('/v1/status'), asked, get('/v1/nodes'), get('/v1/changes')]);
  const known = status.cluster?.complete !== false;
  if (vips instanceof Error && known) throw vips;
  lastAnswer = Date.now();
  const alone = !Array.isArray(nodes?.nodes) || (nodes.nodes.length === 0 && status.gossip?.enabled === false);
  latest = {status, vips: known && vips ? feed.take(vips) : [], more: feed.more, nodes: alone ? null : nodes.nodes, changes: changes?.changes ?? null};
  markUnservedVips(latest);
  rates.take(lastAnswer / 1000, totals(latest.vips));
}

let tasksAsked = 0;  // ms
async function askTasks() {
  const path = taskList.path();
  if (path === null || Date.now() - tasksAsked < kTasksPause) return;
  tasksAsked = Date.now();
  const tasks = await get(path).catch(() => null);
  if (tasks && path === taskList.path()) taskList.show(tasks);
}

let edgeAsked = 0;  // ms
async function askEdge() {
  const isEdge = latest.status.edge === true;
  by('edge-section').hidden = by('edge-place').hidden = !isEdge;
  if (!isEdge || Date.now() - edgeAsked < kEdgePause) return;
  edgeAsked = Date.now();
  const [view, edge] = await Promise.all([import('./edge.js'), get('/v1/edge')]).catch(() => []);
  if (edge) view.showEdge(edge);
}

let networksAsked = 0;  // ms
async function askNetworks() {
  const some = latest.status.networks === true;
  by('networks-section').hidden = by('networks-place').hidden = !some;
  if (!some || Date.now() - networksAsked < kNetworksPause) return;
  networksAsked = Date.now();
  const [view, networks] = await Promise.all([import('./networks.js'), get('/v1/networks')]).catch(() => []);
  if (networks) view.showNetworks(networks, latest.nodes ?? []);
}

let callsAsked = 0;  // ms
async function askCalls() {
  if (by('calls-inside').hidden || !latest || latest.status.cluster?.complete === false || Date.now() - callsAsked < kCallsPause) return;
  callsAsked = Date.now();
  const [view, calls] = await Promise.all([import('./calls.js'), get('/v1/calls')]).catch(() => []);
  if (calls) view.showCalls(calls, latest.vips, place.calls);
}

/** While the service map is hidden, the page does not make the nodes count their connections. */
function openCalls(open) {
  by('calls-inside').hidden = !open;
  by('calls-open').setAttribute('aria-expanded', String(open));
  by('calls-open').textContent = open ? 'Hide' : 'Show';
  callsAsked = 0;
  askCalls();
}
by('calls-open').addEventListener('click', () => openCalls(by('calls-inside').hidden));
by('calls-place').addEventListener('click', () => openCalls(true));

function go() {
  place = readPlace(location.hash);
  vipsView.go(place);
  if (latest) nodesView.show(latest.nodes, place);
  taskList.go(place);
  if (place.calls || !by('calls-inside').hidden) openCalls(true);
  if (place.calls) by('calls').scrollIntoView({block: 'nearest'});
  tasksAsked = 0;
  askTasks();
}
window.addEventListener('hashchange', go);

function show(answering) {
  document.body.classList.toggle('stale', !answering);
  const seen = lastAnswer === null ? null : (Date.now() - lastAnswer) / 1000;
  const summary = health({...latest, answering, seen});
  for (const detail of summary.details) {
    if (detail.kind !== undefined) detail.links = problemLinks(detail, latest);
    else if (summary.kind === 'not_ready') detail.links = [runbookLink()];
  }
  showHealth(summary);
  by('fresh').textContent = answering ? 'live' : 'disconnected';
  if (!answering) return;
  showTop(latest.status);
  const perSecond = rates.sum(latest.vips.map(vipKey));
  showFigures({...latest, perSecond});
  vipsView.show(latest.vips, latest.status.cluster?.complete !== false, latest.more);
  nodesView.show(latest.nodes, place);
  askTasks();
  askEdge();
  askNetworks();
  askCalls();
  showChanges(latest.changes);
}

let timer = null;
async function poll() {
  clearTimeout(timer);
  const began = Date.now(), isFirst = lastAnswer === null || feed.more > 0;
  let answering = true;
  try {
    await ask();
  } catch {
    answering = false;
    absent.clear();
  }
  show(answering);
  const wait = answering && feed.more > 0 ? 0 : pause(isFirst ? 0 : Date.now() - began, answering);  // everything comes only once
  timer = document.hidden ? null : setTimeout(poll, wait);
}
document.addEventListener('visibilitychange', () => {
  if (document.hidden || timer !== null) return;
  absent.clear();
  poll();
});

let asked = 0;
async function lookup() {
  const name = by('lookup-name').value.trim();
  const mine = ++asked;
  if (name === '') return showLookup([], 'Enter a full or partial DNS name.');
  let answer;
  try {
    answer = await get(`/v1/records?contains=${encodeURIComponent(name)}&limit=${kMaxRecords}`);
  } catch {
    answer = null;
  }
  if (mine !== asked) return;  // somebody typed on
  if (answer === null) return showLookup([], 'Lookup failed: the daemon did not return a result. Try again.');
  const exact = name.toLowerCase().replace(/\.$/, '');
  const isExact = (record) => record.name.replace(/\.$/, '') === exact;
  const found = [...answer.records].sort((a, b) => Number(isExact(b)) - Number(isExact(a)));
  const more = answer.more ? ` Only the first ${kMaxRecords} are shown. Enter more of the name to narrow the search.` : '';
  showLookup(found, found.length > 0 ? `${found.length} ${found.length === 1 ? 'record' : 'records'}.${more}`
    : 'No matching records in the cluster zones. Queries for other zones are forwarded to the upstream servers.');
}
let typing = null;
by('lookup-name').addEventListener('input', () => {
  clearTimeout(typing);
  typing = setTimeout(lookup, kTypingPause);
});
by('lookup-form').addEventListener('submit', (event) => {
  event.preventDefault();
  clearTimeout(typing);
  lookup();
});

document.addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.altKey || event.target.matches('input')) return;
  event.preventDefault();
  by('vips-filter').focus();
});

// The page's own places leave what a link has named as it is.
by('places').addEventListener('click', (event) => {
  const target = event.target.closest('a')?.hash && by(event.target.closest('a').hash.slice(1));
  if (!target) return;
  event.preventDefault();
  target.focus();
  target.scrollIntoView();
});

if (location.hash !== '') go();
poll();
