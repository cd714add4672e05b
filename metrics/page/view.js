// Renders the header, overall status, figures and recent changes.

import {byId, List, make, setText, setAttr, setTextWithCode, withCode} from './dom.js';
import {count, duration, expectedNodes, nodeState, rate, stateAge, selfTestFigure} from './model.js';

/** Updates the links in place, so that a focused link keeps the focus across polls. */
function showLinks(parent, links) {
  while (parent.children.length > links.length) parent.lastChild.remove();
  while (parent.children.length < links.length) parent.append(make('a'));
  links.forEach(({text, href}, i) => {
    setText(parent.children[i], text);
    setAttr(parent.children[i], 'href', href);
  });
}

/** `details` is a list of {text, since, links}. Screen readers announce changes of `text`, but not of `since`. */
export function showHealth({level, kind, mark, title, details}) {
  setAttr(byId('health'), 'data-level', level);
  setAttr(byId('health'), 'data-kind', kind);
  setText(byId('health-mark'), mark);
  setText(byId('health-title'), title);
  const list = byId('health-details');
  while (list.children.length > details.length) list.lastChild.remove();
  while (list.children.length < details.length)
    list.append(make('li', {}, make('span'), make('small'), make('span', {class: 'links'})));
  details.forEach(({text, since, links = []}, i) => {
    const [what, when, linkList] = list.children[i].children;
    setTextWithCode(what, text);
    setText(when, since && ` ${since}`);
    showLinks(linkList, links);
  });
  setText(byId('said'), [title, ...details.map(({text}) => text)].join('. '));
  document.title = level === 'good' ? 'muster' : `${title} · muster`;
}

export function showTop({status, nodes}) {
  const self = nodes?.find((node) => node.self);
  const where = [self && nodeState(self).name, ...(status.node?.addresses ?? [])].filter(Boolean).join(', ');
  setText(byId('node'), [
    where && `node ${where}`, `version ${status.version}`, `up ${duration(status.uptime_seconds)}`
  ].filter(Boolean).join(' · '));
}

const figures = new List(byId('figures'), () => {
  const name = make('dt'), value = make('span'), unit = make('small');
  return {
    element: make('div', {}, name, make('dd', {}, value, ' ', unit)),
    update(figure) {
      setText(name, figure.name);
      setText(value, figure.value);
      setText(unit, figure.unit ?? '');
    },
  };
});

/** `more` is the number of VIPs that have not been fetched yet. */
export function showFigures({status, vips, more, nodes, perSecond}) {
  // As in the rows, a task counts once for a dual-stack VIP.
  const backends = vips.reduce((sum, vip) => sum + (vip.backend?.length ?? 0), 0);
  const rows = [
    {name: 'Connections', value: rate(perSecond), unit: Number.isFinite(perSecond) ? 'per second' : 'measuring…'},
    {
      name: 'VIPs',
      value: count(vips.length + more),
      unit: status.lb?.driver === 'off' ? 'load balancing is off' :
          more > 0                      ? 'loading…' :
                                          `${count(backends)} ${backends === 1 ? 'backend' : 'backends'                     }`
    },
    {
      name: 'Tasks',
      value: count(status.cluster?.tasks),
      unit: `on ${count(status.cluster?.agents)} ${status.cluster?.agents === 1 ? 'agent' : 'agents'}`
    },
    {name: 'DNS', value: count(status.dns?.names), unit: 'names'},
    {name: 'Mesos update', ...stateAge({status, nodes})},
  ];
  const wanted = expectedNodes(nodes ?? []);
  if (wanted.length > 0) {
    rows.splice(3, 0, {
      name: 'Nodes',
      value: count(wanted.filter((n) => n.status === 'alive').length),
      unit: `of ${count(wanted.length)} alive`
    });
  }
  const selfTest = selfTestFigure(status);
  if (selfTest) rows.push(selfTest);
  figures.show(rows, (row) => row.name);
}

// Bidirectional marks, with which a name could reverse the surrounding text.
const kBidiMarks = /[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;
const kChangeStates = {
  joined: 'good',
  back: 'good',
  left: 'gone',
  draining: 'warn',
  ejected: 'warn',
  failed: 'bad',
  recovered: 'good'
};
/** An outage outweighs the kind of a change, and the first health check is part of every start. */
function changeState({what, text}) {
  if (/: its (host is down|Mesos agent is unreachable)$/.test(text)) return 'bad';
  return /not in service: waiting for a successful health check$/.test(text) ? 'quiet' : kChangeStates[what] ?? 'quiet';
}
const changes = new List(byId('changes-list'), (change) => {
  const when = make('time', {datetime: new Date(change.at * 1000).toISOString()});
  return {
    element: make(
        'li', {}, when, make('span', {class: 'dot', 'data-state': changeState(change), 'aria-hidden': 'true'}),
        make('span', {}, ...withCode(String(change.text).replace(kBidiMarks, '\ufffd')))),
    update({at, now}) {
      setText(when, `${duration(now - at)} ago`);
    },
  };
});

/** `list` is sorted newest first, or null if the daemon has no change log. `now` is the daemon's time. */
export function showChanges(list, now) {
  byId('changes-section').hidden = list === null;
  if (list === null) return;
  // IDs start over when the daemon restarts.
  changes.show(list.map((change) => ({...change, now})), (change) => `${change.id} ${change.at}`);
  byId('changes-empty').hidden = list.length > 0;
}
