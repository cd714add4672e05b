// The ingress section. Loaded only on an edge node.

import {byId, kPage, List, make, more, setText, setAttr} from './dom.js';
import {count, duration} from './model.js';

const kExpiryWarning = 14 * 86_400; // s; the daemon warns at the same threshold

/** Returns the app's external addresses, such as "www.example.org/api". */
function addressesOf(app) {
  const paths = [...(app.paths ?? []), ...(app.any_case_paths ?? [])];
  const hosts = (app.hosts ?? []).flatMap((host) => (paths.length > 0 ? paths.map((path) => host + path) : [host]));
  return [...hosts, ...(app.service_port ? [`:${app.service_port}`] : [])].join(', ');
}

const kInstanceLabels = new Map([['unfit', 'unhealthy'], ['rests', 'draining']]);

/** "2 active, 1 unhealthy" */
function instancesOf(app) {
  const all = app.instances ?? [], out = all.filter(({state}) => state !== 'in');
  const counts = [...new Set(out.map(({state}) => state))]
    .map((state) => `${count(out.filter((instance) => instance.state === state).length)} ${kInstanceLabels.get(state) ?? state}`);
  return {out: out.length, none: out.length === all.length, text: [`${count(all.length - out.length)} active`, ...counts].join(', ')};
}

/** Sorts apps without an active instance first, then partially available apps, then by address. */
function rowsOf(edge) {
  const rank = ({instances}) => (instances.none ? 0 : instances.out > 0 ? 1 : 2);
  return (edge.apps ?? []).map((app) => ({
    key: `${app.app} ${app.port}`, addresses: addressesOf(app), app: String(app.app), instances: instancesOf(app),
    requests: app.sessions, errors: (app.responses?.['5xx'] ?? 0) + (app.connect_errors ?? 0),
  })).sort((a, b) => rank(a) - rank(b) || (a.addresses < b.addresses ? -1 : 1));
}

function appRow() {
  const cells = ['', '', '', 'num', 'num'].map((name) => make('td', {class: name}));
  return {
    element: make('tr', {}, ...cells),
    update({addresses, app, instances, requests, errors}) {
      [addresses || '–', app, instances.text, count(requests), count(errors)].forEach((text, i) => setText(cells[i], text));
      setAttr(cells[2], 'class', instances.none || instances.out > 0 ? 'state-drain' : '');
    },
  };
}

/** Returns the certificates that expire soon, the earliest first. */
function expiringSoon(edge, now) {
  return (edge.certificates?.served ?? []).map((one) => ({...one, left: Date.parse(one.ends) / 1000 - now}))
    .filter(({left}) => left < kExpiryWarning).sort((a, b) => a.left - b.left);
}

const apps = new List(byId('edge-rows'), appRow, byId('edge'));
const certificates = new List(byId('edge-certificates'), () => {
  const element = make('li');
  return {element, update: ({file, hosts, ends, left}) => setText(element,
    `Certificate ${file} for ${(hosts ?? []).join(', ')} ${left > 0 ? `expires on ${ends} (in ${duration(left)})` : `expired on ${ends}`}`)};
});
const problems = new List(byId('edge-problems'), (text) => ({element: make('li', {}, text), update() {}}));

/** Returns one line for each label, port or file that the edge node ignores. Such routes are missing from the table. */
function problemTexts(edge) {
  const texts = [...new Set((edge.problems ?? []).map(({app, label, what}) => `${app ? `${app}: ` : ''}${label} ${what}`))];
  const kMaxShown = 10;
  return texts.length <= kMaxShown ? texts : [...texts.slice(0, kMaxShown), `${count(texts.length - kMaxShown)} more. Run "muster edge" for the full list.`];
}

let limit = kPage, last = {};
byId('edge-more').addEventListener('click', () => { limit += kPage; showEdge(last); });

export function showEdge(edge) {
  last = edge;
  const rows = rowsOf(edge);
  apps.show(rows.slice(0, limit), (row) => row.key);
  problems.show(problemTexts(edge), (text) => text);
  certificates.show(expiringSoon(edge, Date.now() / 1000), (one) => one.file);
  setText(byId('edge-count'), count(rows.length));
  byId('edge-scroll').hidden = rows.length === 0;
  byId('edge-empty').hidden = rows.length > 0;
  more(byId('edge-more'), rows.length - limit);
}
