// The list of VIPs. An expanded VIP shows its backends and their tasks.

import {byId, kPage, List, make, more, setText, setAttr, setWrappableText} from './dom.js';
import {backendsOf} from './feed.js';
import {backendState, callNames, count, pickVips, rate, shortName, vipLabel} from './model.js';
import {linkTo} from './place.js';
import {sparkline, vipKey} from './rates.js';
import {backendRows, healthText, taskState} from './tasks.js';

const kMaxBlocks = 12;      // backend markers per VIP
const kTasksPause = 10_000; // ms between refreshes of an expanded VIP's tasks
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
      setText(cells[0], backend ? String(backend.endpoint) : '–');
      setAttr(cells[1], 'class', state.out ? 'state-drain' : '');
      setAttr(cells[1], 'data-kind', state.kind);
      setText(cells[1], state.text);
      setText(cells[2], healthText(task, backend ?? {}));
      setWrappableText(link, task ? String(task.id) : '–');
      if (task) setAttr(link, 'href', linkTo({task: task.id}));
      else link.removeAttribute('href');
      setText(cells[4], rate(perSecond));
      setText(cells[5], count(backend?.connections));
    },
  };
}

/** Creates the details of an expanded VIP. `loadTasks(label)` resolves to the VIP's tasks, or null. */
function vipDetails(rates, loadTasks) {
  const reason = make('span'), command = make('code'), link = make('a', {}, 'Link to this VIP');
  const callers = make('a', {}, 'Show in service map');
  const note = make('p', {class: 'empty'}, reason, command, ' on this node. ', link, ' ', callers);
  const body = make('tbody');
  const table = make('table', {class: 'lines'}, make('thead', {}, make('tr', {},
    ...['Backend', 'State', 'Last health check', 'Task'].map((text) => make('th', {scope: 'col'}, text)),
    ...['Connections/s', 'Total'].map((text) => make('th', {scope: 'col', class: 'num'}, text)))), body);
  const list = new List(body, backendRow);
  let tasks = [], loadedFor = null, loadedAt = 0, current = null;

  const draw = () => {
    const {vip, state} = current;
    const rows = backendRows(backendsOf(vip), tasks, vipLabel(vip));
    list.show(rows.map((row) => ({...row, perSecond: row.backend ? rates.of(`${vipKey(vip)} ${row.backend.endpoint}`) : NaN})),
      ({backend, task}) => backend?.endpoint ?? `task ${task.id}`);
    table.hidden = rows.length === 0;
    setText(reason, `${state.state === 'bad' ? 'Connections to this VIP are likely to fail. ' : ''}For details, run `);
    setText(command, `muster vip ${shortName(vip)}`);
    setAttr(link, 'href', linkTo({vip: vipLabel(vip)}));
    callers.hidden = !vip.apps?.length;
    setAttr(callers, 'href', linkTo({calls: callNames(vip)[0]}));
  };
  return {
    element: make('div', {class: 'inside', tabindex: '0', role: 'group', 'aria-label': 'Backends'}, table, note),
    update(row) {
      current = row;
      draw();
      // Reload the tasks when the backends change, and periodically, because health texts contain ages.
      const now = Date.now();
      if (loadedFor === row.vip.backend && now - loadedAt < kTasksPause) return;
      [loadedFor, loadedAt] = [row.vip.backend, now];
      loadTasks(vipLabel(row.vip)).then((found) => {
        if (loadedAt !== now || !found) return;
        tasks = found;
        draw();
      });
    },
  };
}

function vipRow(rates, loadTasks) {
  const dot = make('span', {class: 'dot', role: 'img'});
  const name = make('b'), tail = make('span', {class: 'tail'}), address = make('span', {class: 'mono address'});
  const blocks = make('span', {class: 'blocks', 'aria-hidden': 'true'}), stateText = make('span');
  const svg = document.createElementNS(kSvg, 'svg'), line = document.createElementNS(kSvg, 'path');
  for (const [key, value] of [['class', 'spark'], ['viewBox', '0 0 100 24'], ['preserveAspectRatio', 'none'], ['aria-hidden', 'true']]) svg.setAttribute(key, value);
  svg.append(line);
  const number = make('span');
  const summary = make('summary', {}, dot, make('span', {class: 'vip'}, name, tail), address,
    make('span', {class: 'backs'}, blocks, stateText), svg, make('span', {class: 'rate'}, number, make('small', {}, ' /s')),
    make('span', {class: 'turn', 'aria-hidden': 'true'}));
  const details = make('details', {}, summary);
  let current = null, shown = null;
  const fill = () => {
    if (!shown) details.append((shown = vipDetails(rates, loadTasks)).element);
    shown.update(current);
  };
  details.addEventListener('toggle', () => { if (details.open) fill(); });
  return {
    element: make('li', {}, details),
    summary,
    /** Returns the VIP's ID if it is expanded. */
    openId: () => (details.open ? current.vip.id : undefined),
    open() { details.open = true; },
    update(row) {
      current = row;
      const {vip, state} = row;
      setAttr(dot, 'data-state', state.state);
      setAttr(dot, 'aria-label', {good: 'healthy', warn: 'degraded', bad: 'unavailable'}[state.state]);
      setText(name, shortName(vip));
      setText(tail, ` ${vip.protocol}`);
      setText(address, vip.address === vip.vip ? '' : String(vip.address));
      setAttr(details, 'data-name', String(vip.vip));
      drawBlocks(blocks, vip.backend ?? []);
      setText(stateText, state.text);
      setAttr(line, 'd', sparkline(rates.points(vipKey(vip))));
      setText(number, rate(row.rate));
      if (details.open) fill();
    },
  };
}

function drawBlocks(parent, backends) {
  const drained = (backend) => Number(backendState(backend).out);  // sorted first, so that the limit does not hide them
  const shown = [...backends].sort((a, b) => drained(b) - drained(a)).slice(0, kMaxBlocks);
  while (parent.children.length > shown.length) parent.lastChild.remove();
  while (parent.children.length < shown.length) parent.append(make('i'));
  shown.forEach((backend, i) => setAttr(parent.children[i], 'data-state', drained(backend) ? 'drain' : backend.weight > 0 ? 'serve' : 'standby'));
}

export class Vips {
  #limit = kPage;
  #vips = [];
  #place = {};
  #known = null;  // null until the first response
  #more = 0;      // VIPs that have not been fetched yet
  #wanted = null;  // the VIP selected in the URL, until it has been shown
  constructor(rates, loadTasks) {
    this.rates = rates;
    this.list = new List(byId('vips-list'), () => vipRow(rates, loadTasks), byId('vips'));
    for (const input of [byId('vips-filter'), ...document.querySelectorAll('input[name=sort]')]) {
      input.addEventListener('input', () => { this.#limit = kPage; this.#draw(); });
    }
    byId('vips-more').addEventListener('click', () => { this.#limit += kPage; this.#draw(); });
  }

  /** Returns the IDs of the expanded VIPs. */
  open() { return this.#rows().map((row) => row.openId()); }

  /** `known` is true if the daemon has a complete state. `more` is the number of VIPs that have not been fetched yet. */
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
    const rows = pickVips(this.#vips, {filter: byId('vips-filter').value, sort, rates: this.rates, place: this.#place});
    const focused = this.list.focused();
    // Keep the focused row even if it has moved beyond the limit.
    const shown = rows.filter((row, i) => i < this.#limit || vipKey(row.vip) === focused);
    this.list.show(shown, (row) => vipKey(row.vip));
    const all = this.#vips.length + this.#more, isWhole = this.#more === 0;
    setText(byId('vips-count'), rows.length === this.#vips.length ? count(all) : `${count(rows.length)} of ${count(all)}`);
    const empty = byId('vips-empty'), isMissing = isWhole && this.#place.vip !== undefined && all > 0 && !rows[0]?.named;
    empty.hidden = rows.length > 0 && !isMissing;
    byId('vips-head').hidden = rows.length === 0;
    const reason = isMissing ? 'missing' : !isWhole ? 'loading' : all > 0 ? 'no_match' : !this.#known ? 'no_state' : 'no_vips';
    setAttr(empty, 'data-reason', reason);
    setText(empty, isMissing ? `VIP ${this.#place.vip} does not exist.` : kEmptyMessages[reason]);
    more(byId('vips-more'), rows.length - shown.length + (rows.length === this.#vips.length ? this.#more : 0));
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
