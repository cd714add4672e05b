// The list of apps, and the diagnosis of the app that is selected in the URL. Loaded after the first poll.

import {byId, kPage, List, make, more, setText, setAttr, setTextWithCode, withCode, wrappable} from './dom.js';
import {count, levelOf, unheardText, words} from './model.js';
import {appNames, kMatch, matcher} from './names.js';
import {linkTo} from './place.js';
import {denialText} from './policy.js';
import {nodeVerdict} from './problems.js';
import {TaskSearch} from './task_list.js';
import {bindInput} from './view_state.js';

const apps = new List(byId('apps-list'), ({id}) => {
  const dot = make('span', {class: 'dot', 'aria-hidden': 'true'}), note = make('small');
  return {
    element: make(
        'li', {}, dot, make('div', {}, make('a', {class: 'mono', href: linkTo({app: id})}, ...wrappable(id)), note)),
    update({level, text}) {
      setAttr(dot, 'data-state', level);
      setText(note, text);
    },
  };
});

const kFirstApps = 24;
let limit = kFirstApps, latest = [[], {}], shownNames = [];
const taskSearch = new TaskSearch(byId('apps-empty'));
byId('apps-more').addEventListener('click', () => {
  limit += kPage;
  showApps(...latest);
});
bindInput(byId('apps-filter'), 'apps', () => {
  limit = kFirstApps;
  showApps(...latest);
});

const kRanks = ['bad', 'warn', 'good', 'quiet'];

/** `impairment` is a reason that the app's health record does not cover, such as an invalid label. */
function rowOf(id, {status, usable, wanted}, impairment) {
  const isOk = status.state === 'ok', reason = isOk ? impairment : status.reason;
  // The scheduler's number arrives some seconds after the tasks.
  const instances = `${count(usable)} of ${count(Math.max(usable, wanted))}`;
  const text = reason === 'suspended' ? status.cause.replace(/^the app was /, '') : words(reason ?? '');
  return {
    id,
    level: isOk && impairment ? 'warn' : levelOf(status.state),
    text: reason ? `${instances}, ${text}` : `${instances} usable`
  };
}

/** `list` has the rows of /v1/apps. `status` is from /v1/status, and adds the failures on other nodes. */
export function showApps(list, status) {
  latest = [list, status];
  const reasons = new Map([...status.impaired ?? []].reverse().map(({app, reason}) => [app, reason]));
  const filter = byId('apps-filter').value, match = matcher(filter), isUnreliable = Boolean(nodeVerdict(status));
  const byAppId = Map.groupBy([...list, ...status.apps?.failing ?? []], ({id}) => id);
  const isListed = (records) => filter === '' ||
      match(records.flatMap((record) => [...appNames(record), ...record.health.vips ?? []])) !== kMatch.none;
  const rows = [...byAppId]
                   .filter(([, records]) => isListed(records))
                   .map(([id, records]) => rowOf(id, records.at(-1).health, reasons.get(id)))
                   .sort((a, b) => kRanks.indexOf(a.level) - kRanks.indexOf(b.level) || (a.id < b.id ? -1 : 1));
  const shown = rows.slice(0, limit);
  shownNames = shown.flatMap(({id}) => byAppId.get(id).map(({name}) => name));
  byId('apps-section').hidden = byId('apps-place').hidden = list.length === 0;
  apps.show(shown.map((row) => (isUnreliable && row.level === 'good' ? {...row, level: 'quiet'} : row)), ({id}) => id);
  setText(
      byId('apps-count'),
      rows.length === byAppId.size ? count(rows.length) : `${count(rows.length)} of ${count(byAppId.size)}`);
  byId('apps-empty').hidden = rows.length > 0;
  taskSearch.find(rows.length === 0 ? filter : '');
  more(byId('apps-more'), rows.length - limit);
}

/** Returns the names of the apps that the list shows. */
export const visibleNames = () => shownNames;

const dot = (state, label) => make('span', {class: 'dot', role: 'img', 'data-state': state, 'aria-label': label});
const mono = (text) => make('span', {class: 'mono'}, ...wrappable(text));
const line = (...children) => make('li', {}, make('span'), make('div', {}, ...children));
const statusLine = (status, ...children) => make(
    'li', {}, dot(levelOf(status.state), status.state),
    make('div', {}, ...children, status.state === 'ok' ? '' : `: ${words(status.reason)}`));

function findingLine(finding) {
  return make(
      'li', {'data-reason': finding.reason}, dot(levelOf(finding.state), finding.state),
      make(
          'div', {}, make('b', {}, words(finding.reason)), ...withCode(` ${finding.cause}`),
          make('small', {}, ...withCode(`Next step: ${finding.next_step}`))));
}

function instanceLine({task, node, endpoints, usable, why}) {
  return make(
      'li', {}, dot(usable ? 'good' : 'warn', usable ? 'usable' : 'not usable'),
      make(
          'div', {}, mono(endpoints.join(', ') || node), ` ${why}`,
          make('small', {}, make('a', {href: linkTo({task})}, ...wrappable(task)))));
}

function labelLine({name, value, hidden}) {
  if (value !== '') return line(mono(name), ': ', mono(value));
  return line(mono(name), hidden ? ' (value not shown)' : ' (empty)');
}

/** Returns [title, lines] for each part of the app's diagnosis. */
function partsOf(app) {
  return [
    [
      'Status',
      app.findings.length > 0 ? app.findings.map(findingLine) :
                                [statusLine(app.status, `${app.usable} of ${app.total} instances usable`)]
    ],
    ['Labels', app.labels.map(labelLine)],
    ['DNS names', app.names.map(({name, use}) => line(mono(name), `: ${use}`))],
    ['Instances', app.instances.map(instanceLine)],
    [
      'VIPs',
      app.vips.map(
          (vip) => statusLine(
              vip.status, make('a', {href: linkTo({vip: vip.label})}, vip.label), ' at ', mono(vip.address),
              `, ${vip.usable} of ${vip.total} backends usable`))
    ],
    [
      'Ingress',
      app.routes.map(
          (route) => statusLine(
              route.status, mono(route.routes.join(', ')),
              ` on ${route.nodes.join(', ')}, ${route.usable} of ${route.total} instances usable`))
    ],
    [
      'Network policy',
      [
        ...app.policy.map(
            ({group, allow, enforced}) =>
                line(`Group ${group} allows ${allow || 'only itself'} (${enforced ? 'enforced' : 'audit only'})`)),
        ...app.denied.map((denial) => line(denialText(denial)))
      ]
    ],
    ['Incomplete', app.unheard.map((node) => line(unheardText(node)))],
  ].filter(([, lines]) => lines.length > 0);
}

let shownText = '';

/** `app` is from /v1/diagnosis/app, a message if the request failed, or null while loading. */
export function showApp(app) {
  const text = JSON.stringify(app), parts = byId('app-parts');
  if (text === shownText && parts.hasChildNodes()) return;  // keeps the focus and the text selection
  shownText = text;
  const isMessage = app === null || typeof app === 'string';
  setTextWithCode(byId('app-empty'), isMessage ? app ?? 'Loading the diagnosis…' : '');
  parts.hidden = isMessage;
  parts.replaceChildren(
      ...(isMessage ? [] : partsOf(app))
          .map(([title, lines]) => make('div', {}, make('dt', {}, title), make('dd', {}, make('ul', {}, ...lines)))));
  if (!isMessage) setText(byId('app-name'), app.app);
}
