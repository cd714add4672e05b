// What is reached from outside through this node. Loaded only where the node is an edge.

import {by, kPage, List, make, more, say, set} from './dom.js';
import {count, duration} from './model.js';

const kSoon = 14 * 86_400; // s; from then on the daemon warns, too

/** "www.example.org/api": where people reach it. */
function waysTo(app) {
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

/** Those without an instance come first, then those with some out, then by name. */
function rowsOf(edge) {
  const rank = ({instances}) => (instances.none ? 0 : instances.out > 0 ? 1 : 2);
  return (edge.apps ?? []).map((app) => ({
    key: `${app.app} ${app.port}`, ways: waysTo(app), app: String(app.app), instances: instancesOf(app),
    requests: app.sessions, errors: (app.responses?.['5xx'] ?? 0) + (app.connect_errors ?? 0),
  })).sort((a, b) => rank(a) - rank(b) || (a.ways < b.ways ? -1 : 1));
}

function appRow() {
  const cells = ['', '', '', 'num', 'num'].map((name) => make('td', {class: name}));
  return {
    element: make('tr', {}, ...cells),
    update({ways, app, instances, requests, errors}) {
      [ways || '–', app, instances.text, count(requests), count(errors)].forEach((text, i) => say(cells[i], text));
      set(cells[2], 'class', instances.none || instances.out > 0 ? 'state-drain' : '');
    },
  };
}

/** Certificates that end soon, the first one first. */
function endingSoon(edge, now) {
  return (edge.certificates?.served ?? []).map((one) => ({...one, left: Date.parse(one.ends) / 1000 - now}))
    .filter(({left}) => left < kSoon).sort((a, b) => a.left - b.left);
}

const apps = new List(by('edge-rows'), appRow, by('edge'));
const certificates = new List(by('edge-certificates'), () => {
  const element = make('li');
  return {element, update: ({file, hosts, ends, left}) => say(element,
    `Certificate ${file} for ${(hosts ?? []).join(', ')} ${left > 0 ? `expires on ${ends} (in ${duration(left)})` : `expired on ${ends}`}`)};
});
const problems = new List(by('edge-problems'), (text) => ({element: make('li', {}, text), update() {}}));

/** Returns one line for each label, port or file that the edge node ignores. Such routes are missing from the table. */
function problemTexts(edge) {
  const texts = [...new Set((edge.problems ?? []).map(({app, label, what}) => `${app ? `${app}: ` : ''}${label} ${what}`))];
  const kMaxShown = 10;
  return texts.length <= kMaxShown ? texts : [...texts.slice(0, kMaxShown), `${count(texts.length - kMaxShown)} more. Run "muster edge" for the full list.`];
}

let limit = kPage, last = {};
by('edge-more').addEventListener('click', () => { limit += kPage; showEdge(last); });

export function showEdge(edge) {
  last = edge;
  const rows = rowsOf(edge);
  apps.show(rows.slice(0, limit), (row) => row.key);
  problems.show(problemTexts(edge), (text) => text);
  certificates.show(endingSoon(edge, Date.now() / 1000), (one) => one.file);
  say(by('edge-count'), count(rows.length));
  by('edge-scroll').hidden = rows.length === 0;
  by('edge-empty').hidden = rows.length > 0;
  more(by('edge-more'), rows.length - limit);
}
