// Puts what the model says on the page, but for VIPs, nodes and tasks.

import {by, List, make, say, set} from './dom.js';
import {backendsOf} from './feed.js';
import {count, duration, nodesWanted, rate, stateAge} from './model.js';

/** Updates the links in place, so that a focused link keeps the focus across polls. */
function showLinks(parent, links) {
  while (parent.children.length > links.length) parent.lastChild.remove();
  while (parent.children.length < links.length) parent.append(make('a'));
  links.forEach(({text, href}, i) => {
    say(parent.children[i], text);
    set(parent.children[i], 'href', href);
  });
}

/** `details`: {text, since, links}. Screen readers hear a change of the text, and not that time passes. */
export function showHealth({level, kind, mark, title, details}) {
  set(by('health'), 'data-level', level);
  set(by('health'), 'data-kind', kind);
  say(by('health-mark'), mark);
  say(by('health-title'), title);
  const list = by('health-details');
  while (list.children.length > details.length) list.lastChild.remove();
  while (list.children.length < details.length) list.append(make('li', {}, make('span'), make('small'), make('span', {class: 'links'})));
  details.forEach(({text, since, links = []}, i) => {
    const [what, when, linkList] = list.children[i].children;
    say(what, text);
    say(when, since && ` ${since}`);
    showLinks(linkList, links);
  });
  say(by('said'), [title, ...details.map(({text}) => text)].join('. '));
  document.title = level === 'good' ? 'muster' : `${title} · muster`;
}

export function showTop(status) {
  const where = (status.node?.addresses ?? []).join(', ');
  say(by('node'), [where && `node ${where}`, `version ${status.version}`, `up ${duration(status.uptime_seconds)}`].filter(Boolean).join(' · '));
}

const figures = new List(by('figures'), () => {
  const name = make('dt'), value = make('span'), unit = make('small');
  return {
    element: make('div', {}, name, make('dd', {}, value, ' ', unit)),
    update(figure) { say(name, figure.name); say(value, figure.value); say(unit, figure.unit ?? ''); },
  };
});

/** `more`: VIPs that are yet to be told. */
export function showFigures({status, vips, more, nodes, perSecond}) {
  const backends = more > 0 ? status.lb?.backends : vips.reduce((sum, vip) => sum + backendsOf(vip).length, 0);
  const rows = [
    {name: 'Connections', value: rate(perSecond), unit: 'per second'},
    {name: 'VIPs', value: count(vips.length + more), unit: status.lb?.driver === 'off' ? 'load balancing is off' : `${count(backends)} ${backends === 1 ? 'backend' : 'backends'}`},
    {name: 'Tasks', value: count(status.cluster?.tasks), unit: `on ${count(status.cluster?.agents)} ${status.cluster?.agents === 1 ? 'agent' : 'agents'}`},
    {name: 'DNS', value: count(status.dns?.names), unit: 'names'},
    {name: 'Last Mesos update', ...stateAge({status, nodes})},
  ];
  const wanted = nodesWanted(nodes ?? []);
  if (wanted.length > 0) {
    rows.splice(3, 0, {name: 'Nodes', value: count(wanted.filter((n) => n.status === 'alive').length), unit: `of ${count(wanted.length)} alive`});
  }
  figures.show(rows, (row) => row.name);
}

// Marks in a name that would turn the sentence around it.
const kTurning = /[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;
const kChangeStates = {joined: 'good', back: 'good', left: 'gone', draining: 'warn', ejected: 'warn'};
const changes = new List(by('changes-list'), (change) => {
  const when = make('time', {datetime: new Date(change.at * 1000).toISOString()});
  return {
    element: make('li', {}, when, make('span', {class: 'dot', 'data-state': kChangeStates[change.what] ?? 'quiet', 'aria-hidden': 'true'}),
      make('span', {}, String(change.text).replace(kTurning, '\ufffd'))),
    update({at, now}) { say(when, `${duration(now - at)} ago`); },
  };
});

/** Newest first; null: the daemon keeps none. */
export function showChanges(list) {
  by('changes-section').hidden = list === null;
  if (list === null) return;
  const now = Date.now() / 1000;
  // Ids begin anew with the daemon.
  changes.show(list.map((change) => ({...change, now})), (change) => `${change.id} ${change.at}`);
  by('changes-empty').hidden = list.length > 0;
}

/** Long names break after their dots. */
function dotted(text) {
  const parts = String(text).split(/(?<=\.)/);
  return make('td', {class: 'mono'}, ...parts.flatMap((part) => [part, make('wbr')]));
}

export function showLookup(records, note) {
  by('lookup-scroll').hidden = records.length === 0;
  by('lookup-rows').replaceChildren(...records.map((record) => make('tr', {}, dotted(record.name),
    make('td', {}, String(record.type)), dotted(record.data))));
  say(by('lookup-note'), note);
}
