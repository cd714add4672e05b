// The ingress section. Loaded only on an edge node.

import {daemonTime} from './api.js';
import {byId, kPage, List, make, more, setText, setAttr, withCode} from './dom.js';
import {count, duration, levelOf, words} from './model.js';
import {linkTo} from './place.js';

const kExpiryWarning = 14 * 86_400;  // s; the daemon warns at the same threshold

/** "2 of 3: host down (last resort)" */
function instancesOf({usable, instances = [], status}) {
  // The count would mislead if the route fails although its instances work.
  if (status.state === 'failed' && usable > 0) return `Not served: ${status.cause}`;
  const isLastResort = instances.some((instance) => instance.last_resort);
  return `${count(usable)} of ${count(instances.length)}${
      status.state === 'ok' ? '' : `: ${status.reason === 'edge' ? status.cause : words(status.reason)}`}${
      isLastResort ? ' (last resort)' : ''}`;
}

/** Sorts failed routes first, then degraded routes, then by address. */
function rowsOf(edge) {
  const rank = ({level}) => ['bad', 'warn', 'good', 'quiet'].indexOf(level);
  const counted = (number) => (edge.haproxy?.answers === false ? NaN : number);
  return (edge.apps ?? [])
      .map((app) => ({
             key: `${app.app} ${app.port}`,
             addresses: app.routes.join(', '),
             app: String(app.app),
             instances: instancesOf(app),
             level: levelOf(app.status.state),
             requests: counted(app.sessions),
             // HAProxy responds to a connect error with status 503, unless the route is for TCP.
             errors: counted(Math.max(app.responses?.['5xx'] ?? 0, app.connect_errors ?? 0)),
             hasErrors: app.status.reason === 'route_errors',
           }))
      .sort((a, b) => rank(a) - rank(b) || (a.addresses < b.addresses ? -1 : 1));
}

function appRow({app}) {
  const cells = ['', '', '', 'num', 'num'].map((name) => make('td', {class: name}));
  cells[1].append(make('a', {href: linkTo({app: app.split('@')[0]})}, app));
  return {
    element: make('tr', {}, ...cells),
    update({addresses, instances, level, requests, errors, hasErrors}) {
      setText(cells[0], addresses || '–');
      [instances, count(requests), count(errors)].forEach((text, i) => setText(cells[i + 2], text));
      setAttr(cells[2], 'class', level === 'bad' ? 'state-failed' : level === 'warn' ? 'state-drain' : '');
      setAttr(cells[4], 'class', hasErrors ? 'num state-failed' : 'num');
    },
  };
}

/** Returns the certificates that expire soon, the earliest first. */
function expiringSoon(edge, now) {
  return (edge.certificates?.served ?? [])
      .map((one) => ({...one, left: Date.parse(one.ends) / 1000 - now}))
      .filter(({left}) => left < kExpiryWarning)
      .sort((a, b) => a.left - b.left);
}

const apps = new List(byId('edge-rows'), appRow);
const certificates = new List(byId('edge-certificates'), () => {
  const element = make('li');
  return {
    element,
    update: ({file, hosts, ends, left}) => setText(
        element,
        `Certificate ${file} for ${(hosts ?? []).join(', ')} ${
            left > 0 ? `expires on ${ends} (in ${duration(left)})` : `expired on ${ends}`}`)
  };
});
const problems = new List(byId('edge-problems'), (text) => ({element: make('li', {}, ...withCode(text)), update() {}}));

/** Returns one line for each route conflict, and for each label, port or file that the edge node ignores. */
function problemTexts(edge) {
  const texts = [...new Set([
    ...(edge.shadowed ?? [])
        .map(({app, what, goes_to: winner}) => `${app} receives no requests for ${what}: ${winner} takes precedence`),
    ...(edge.problems ?? []).map(({app, label, what}) => `${app ? `${app}: ` : ''}${label} ${what}`)
  ])];
  const kMaxShown = 10;
  return texts.length <= kMaxShown ?
      texts :
      [...texts.slice(0, kMaxShown), `${count(texts.length - kMaxShown)} more. Run "muster edge" for the full list.`];
}

let limit = kPage, last = {};
byId('edge-more').addEventListener('click', () => {
  limit += kPage;
  showEdge(last);
});

export function showEdge(edge) {
  last = edge;
  const rows = rowsOf(edge);
  apps.show(rows.slice(0, limit), (row) => row.key);
  problems.show(problemTexts(edge), (text) => text);
  certificates.show(expiringSoon(edge, daemonTime()), (one) => one.file);
  setText(byId('edge-count'), count(rows.length));
  byId('edge-scroll').hidden = rows.length === 0;
  byId('edge-empty').hidden = rows.length > 0;
  more(byId('edge-more'), rows.length - limit);
}
