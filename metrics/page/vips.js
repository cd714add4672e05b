// The list of VIPs. An open one shows its backends, and what each task behind it says of itself.

import {by, kPage, List, make, more, say, set, setWrappableText} from './dom.js';
import {backendsOf} from './feed.js';
import {backendState, callNames, count, pickVips, rate, shortName, vipLabel} from './model.js';
import {linkTo} from './place.js';
import {sparkline, vipKey} from './rates.js';
import {backendRows, healthText, taskState} from './tasks.js';

const kMaxBlocks = 12;      // backends drawn one by one
const kTasksPause = 10_000; // ms; until the tasks of an open VIP are asked for again
const kSvg = 'http://www.w3.org/2000/svg';

/** Explanations for an empty list. A missing VIP has a message that includes its label. */
const kEmptyMessages = {
  loading: 'Loading the remaining VIPs…',
  no_match: 'No VIP matches the filter.',
  no_state: 'VIPs are not available yet: this node has not received the cluster state.',
  no_vips: 'No VIPs are defined. To create one, add a port label such as VIP_0: /web:80 to an app.',
};

function backendRow() {
  const cells = ['mono', '', '', '', 'num', 'num'].map((name) => make('td', {class: name}));
  const link = make('a');
  cells[3].append(link);
  return {
    element: make('tr', {}, ...cells),
    update({backend, task, perSecond}) {
      const state = backend ? backendState(backend, task) : {kind: 'no_backend', out: true, text: `not a backend (${taskState(task)})`};
      say(cells[0], backend ? String(backend.endpoint) : '–');
      set(cells[1], 'class', state.out ? 'state-drain' : '');
      set(cells[1], 'data-kind', state.kind);
      say(cells[1], state.text);
      say(cells[2], healthText(task, backend ?? {}));
      setWrappableText(link, task ? String(task.id) : '–');
      if (task) set(link, 'href', linkTo({task: task.id}));
      else link.removeAttribute('href');
      say(cells[4], rate(perSecond));
      say(cells[5], count(backend?.connections));
    },
  };
}

/** What an open VIP shows. `loadTasks(label)` promises the tasks behind it, or null. */
function inside(rates, loadTasks) {
  const reason = make('span'), command = make('code'), link = make('a', {}, 'Link to this VIP');
  const callers = make('a', {}, 'Show in service map');
  const note = make('p', {class: 'empty'}, reason, command, ' on this node. ', link, ' ', callers);
  const body = make('tbody');
  const table = make('table', {class: 'lines'}, make('thead', {}, make('tr', {},
    ...['Backend', 'State', 'Last health check', 'Task'].map((text) => make('th', {scope: 'col'}, text)),
    ...['Connections/s', 'Total'].map((text) => make('th', {scope: 'col', class: 'num'}, text)))), body);
  const list = new List(body, backendRow);
  let tasks = [], asked = null, askedAt = 0, current = null;

  const draw = () => {
    const {vip, state} = current;
    const rows = backendRows(backendsOf(vip), tasks, vipLabel(vip));
    list.show(rows.map((row) => ({...row, perSecond: row.backend ? rates.of(`${vipKey(vip)} ${row.backend.endpoint}`) : NaN})),
      ({backend, task}) => backend?.endpoint ?? `task ${task.id}`);
    table.hidden = rows.length === 0;
    say(reason, `${state.state === 'bad' ? 'Connections to this VIP are likely to fail. ' : ''}For details, run `);
    say(command, `muster vip ${shortName(vip)}`);
    set(link, 'href', linkTo({vip: vipLabel(vip)}));
    callers.hidden = !vip.apps?.length;
    set(callers, 'href', linkTo({calls: callNames(vip)[0]}));
  };
  return {
    element: make('div', {class: 'inside', tabindex: '0', role: 'group', 'aria-label': 'Backends'}, table, note),
    update(row) {
      current = row;
      draw();
      // What tasks say changes with the VIP's row, or soon after; some say how long it is so.
      const now = Date.now();
      if (asked === row.vip.backend && now - askedAt < kTasksPause) return;
      [asked, askedAt] = [row.vip.backend, now];
      loadTasks(vipLabel(row.vip)).then((found) => {
        if (askedAt !== now || !found) return;
        tasks = found;
        draw();
      });
    },
  };
}

function vipRow(rates, loadTasks) {
  const dot = make('span', {class: 'dot', role: 'img'});
  const name = make('b'), tail = make('span', {class: 'tail'}), address = make('span', {class: 'mono address'});
  const blocks = make('span', {class: 'blocks', 'aria-hidden': 'true'}), said = make('span');
  const svg = document.createElementNS(kSvg, 'svg'), line = document.createElementNS(kSvg, 'path');
  for (const [key, value] of [['class', 'spark'], ['viewBox', '0 0 100 24'], ['preserveAspectRatio', 'none'], ['aria-hidden', 'true']]) svg.setAttribute(key, value);
  svg.append(line);
  const number = make('span');
  const summary = make('summary', {}, dot, make('span', {class: 'vip'}, name, tail), address,
    make('span', {class: 'backs'}, blocks, said), svg, make('span', {class: 'rate'}, number, make('small', {}, ' /s')),
    make('span', {class: 'turn', 'aria-hidden': 'true'}));
  const details = make('details', {}, summary);
  let current = null, shown = null;
  const fill = () => {
    if (!shown) details.append((shown = inside(rates, loadTasks)).element);
    shown.update(current);
  };
  details.addEventListener('toggle', () => { if (details.open) fill(); });
  return {
    element: make('li', {}, details),
    summary,
    /** The daemon's id of it, if its backends are in sight. */
    openId: () => (details.open ? current.vip.id : undefined),
    open() { details.open = true; },
    update(row) {
      current = row;
      const {vip, state} = row;
      set(dot, 'data-state', state.state);
      set(dot, 'aria-label', {good: 'healthy', warn: 'degraded', bad: 'unavailable'}[state.state]);
      say(name, shortName(vip));
      say(tail, ` ${vip.protocol}`);
      say(address, vip.address === vip.vip ? '' : String(vip.address));
      set(details, 'data-name', String(vip.vip));
      drawBlocks(blocks, vip.backend ?? []);
      say(said, state.text);
      set(line, 'd', sparkline(rates.points(vipKey(vip))));
      say(number, rate(row.rate));
      if (details.open) fill();
    },
  };
}

function drawBlocks(parent, backends) {
  const drained = (backend) => Number(backendState(backend).out);  // first, so that none is cut off unseen
  const shown = [...backends].sort((a, b) => drained(b) - drained(a)).slice(0, kMaxBlocks);
  while (parent.children.length > shown.length) parent.lastChild.remove();
  while (parent.children.length < shown.length) parent.append(make('i'));
  shown.forEach((backend, i) => set(parent.children[i], 'data-state', drained(backend) ? 'drain' : backend.weight > 0 ? 'serve' : 'standby'));
}

export class Vips {
  #limit = kPage;
  #vips = [];
  #place = {};
  #known = null;  // until there was an answer
  #more = 0;      // that are yet to be told
  #wanted = null;  // the VIP that a link names, until it was shown
  constructor(rates, loadTasks) {
    this.rates = rates;
    this.list = new List(by('vips-list'), () => vipRow(rates, loadTasks), by('vips'));
    for (const input of [by('vips-filter'), ...document.querySelectorAll('input[name=sort]')]) {
      input.addEventListener('input', () => { this.#limit = kPage; this.#draw(); });
    }
    by('vips-more').addEventListener('click', () => { this.#limit += kPage; this.#draw(); });
  }

  /** Ids of the VIPs whose backends are in sight. */
  open() { return this.#rows().map((row) => row.openId()); }

  /** `known`: the daemon has a complete state, so that what is not there does not exist, but for `more` that are yet to come. */
  show(vips, known, more = 0) {
    this.#vips = vips;
    this.#known = known;
    this.#more = more;
    this.#draw();
  }

  /** See place.js. */
  go(place) {
    this.#place = place;
    this.#wanted = place.vip ?? null;
    if (this.#known !== null) this.#draw();
  }

  #rows() { return this.#vips.map((vip) => this.list.row(vipKey(vip))).filter(Boolean); }

  #draw() {
    const sort = document.querySelector('input[name=sort]:checked').value;
    const rows = pickVips(this.#vips, {filter: by('vips-filter').value, sort, rates: this.rates, place: this.#place});
    const focused = this.list.focused();
    // The row with the focus stays, however far it has moved.
    const shown = rows.filter((row, i) => i < this.#limit || vipKey(row.vip) === focused);
    this.list.show(shown, (row) => vipKey(row.vip));
    const all = this.#vips.length + this.#more, isWhole = this.#more === 0;
    say(by('vips-count'), rows.length === this.#vips.length ? count(all) : `${count(rows.length)} of ${count(all)}`);
    const empty = by('vips-empty'), isMissing = isWhole && this.#place.vip !== undefined && all > 0 && !rows[0]?.named;
    empty.hidden = rows.length > 0 && !isMissing;
    by('vips-head').hidden = rows.length === 0;
    const reason = isMissing ? 'missing' : !isWhole ? 'loading' : all > 0 ? 'no_match' : !this.#known ? 'no_state' : 'no_vips';
    set(empty, 'data-reason', reason);
    say(empty, isMissing ? `VIP ${this.#place.vip} does not exist.` : kEmptyMessages[reason]);
    more(by('vips-more'), rows.length - shown.length + (rows.length === this.#vips.length ? this.#more : 0));
    this.#follow(rows[0]);
  }

  #follow(first) {
    if (this.#wanted === null || !first?.named) return;
    this.#wanted = null;
    const row = this.list.row(vipKey(first.vip));
    row.open();
    row.summary.focus();
    row.summary.scrollIntoView({block: 'center'});
  }
}
