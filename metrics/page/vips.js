// The list of VIPs. An expanded VIP shows its backends and their tasks.

import {get} from './api.js';
import {byId, kPage, List, make, more, setEndpointText, setText, setAttr, setTextWithCode, setWrappableText} from './dom.js';
import {backendsOf} from './feed.js';
import {backendText, callNames, count, levelOf, pickVips, rate, shortName, vipLabel} from './model.js';
import {linkTo} from './place.js';
import {ageText, freshnessOf} from './polling.js';
import {sparkline, vipKey} from './rates.js';
import {Source} from './source.js';
import {TaskSearch} from './task_list.js';
import {bindInput, savedValues, saveValues} from './view_state.js';

const kMaxBlocks = 12;           // backend markers per VIP
const kMaxSavedOpen = 20;        // expanded VIPs in the URL
const kReportInterval = 10_000;  // ms between refreshes of an expanded VIP's diagnosis
const kSvg = 'http://www.w3.org/2000/svg';

/** Explanations for an empty list. The messages about a selection include its name. */
const kEmptyMessages = {
  loading: 'Loading VIPs…',
  no_match: 'No VIP matches the filter.',
  no_state: 'VIPs are not available yet: this node has not received the cluster state.',
  no_vips: 'No VIPs are defined. To create one, add a port label such as VIP_0: /web:80 to an app.',
};

function backendRow() {
  const cells = ['mono', '', '', '', 'num', 'num', 'num', 'num'].map((name) => make('td', {class: name}));
  const link = make('a');
  cells[3].append(link);
  return {
    element: make('tr', {}, ...cells),
    update({backend, live, perSecond}) {
      const {source} = backend, task = source ? '' : backend.task;
      setText(cells[0], String(backend.endpoint || '–'));
      setAttr(cells[1], 'class', backend.reason === 'ok' ? '' : 'state-drain');
      setAttr(cells[1], 'data-kind', String(backend.reason));
      setText(cells[1], backendText(backend));
      setText(cells[2], String(backend.why));
      setWrappableText(link, String(source || task || '–'));
      if (task)
        setAttr(link, 'href', linkTo({task}));
      else
        link.removeAttribute('href');
      setText(cells[4], rate(perSecond));
      setText(cells[5], count(live?.connections));
      const share = live?.share ?? backend.share;
      setText(cells[6], Number.isFinite(share) ? `${(100 * share).toFixed(1)}%` : '–');
      setText(cells[7], count(live?.open_connections ?? backend.open_connections));
    },
  };
}

const backendKey = ({backend}) => backend.endpoint || backend.source || backend.task;

/** Creates the details of an expanded VIP, from the daemon's report on each of its addresses. */
function vipDetails(rates) {
  const verdict = make('p', {class: 'ending'}), age = make('p', {class: 'age'}), command = make('code'),
        link = make('a', {}, 'Link to this VIP');
  const outside = make('p', {class: 'empty'});
  const callers = make('a', {}, 'Show in service map'), apps = make('span');
  const note =
      make('p', {class: 'empty'}, 'For details, run ', command, ' on this node. ', link, ' ', callers, ' ', apps);
  const appLinks = new List(apps, (app) => ({element: make('a', {href: linkTo({app})}, `App ${app}`), update() {}}));
  const body = make('tbody');
  const table = make(
      'table', {class: 'lines'},
      make(
          'thead', {},
          make(
              'tr', {}, ...['Backend', 'State', 'Reason', 'Task'].map((text) => make('th', {scope: 'col'}, text)),
              ...['Connections/s', 'Total', 'Share', 'Open'].map(
                  (text) => make('th', {scope: 'col', class: 'num'}, text)))),
      body);
  const list = new List(body, backendRow);
  let current = null;
  const source = new Source({
    path: () => `/v1/diagnosis/vips?vip=${encodeURIComponent(vipLabel(current.vip))}`,
    interval: kReportInterval,  // the reasons contain ages
    isFixed: true,
    revision: () => JSON.stringify([current.vip.backend, current.vip.state, current.vip.reason]),
    load: get,
    show: () => draw()
  });

  const draw = () => {
    const reports = source.data ?? [], found = freshnessOf(source);
    setText(age, found.state === 'stale' ? `Backends: ${ageText(found)}` : '');
    const {vip} = current, latest = new Map(backendsOf(vip).map((backend) => [backend.endpoint, backend]));
    const rows =
        reports.flatMap(({backends}) => backends).map((backend) => ({
                                                        backend,
                                                        live: latest.get(backend.endpoint),
                                                        perSecond: rates.of(`${vipKey(vip)} ${backend.endpoint}`)
                                                      }));
    list.show([...new Map(rows.map((row) => [backendKey(row), row])).values()], backendKey);
    table.hidden = rows.length === 0;
    const faults = reports.map((report) => report.status).filter(({state}) => state !== 'ok');
    const status = faults.find(({state}) => state === 'failed') ?? faults[0] ?? vip.status;
    setTextWithCode(verdict, status ? `${status.state}: ${status.cause}. Next step: ${status.next_step}.` : '');
    setAttr(verdict, 'data-state', levelOf(status?.state));
    const mode = reports.find((report) => report.direct_return)?.direct_return;
    outside.hidden = !mode;
    setText(outside, `Outside clients: ${mode?.message ? `masquerading, because ${mode.message}` : 'direct return'}.`);
    setText(command, `muster trace ${shortName(vip)}`);
    setAttr(link, 'href', linkTo({vip: vipLabel(vip)}));
    callers.hidden = !vip.apps?.length;
    setAttr(callers, 'href', linkTo({calls: callNames(vip)[0]}));
    appLinks.show([...new Set(reports.flatMap((report) => report.apps))], (app) => app);
  };
  return {
    element: make(
        'div', {class: 'inside', tabindex: '0', role: 'group', 'aria-label': 'Backends'}, age, verdict, outside, table,
        note),
    update(row) {
      current = row;
      draw();
      source.refresh();
    },
  };
}

/** `onToggle(isOpen)` is called when the row expands or collapses. */
function vipRow(rates, onToggle) {
  const dot = make('span', {class: 'dot', role: 'img'});
  const name = make('b'), tail = make('span', {class: 'tail'}), address = make('span', {class: 'mono address'});
  const reason = make('span', {class: 'reason'});
  const blocks = make('span', {class: 'blocks', 'aria-hidden': 'true'}), stateText = make('span');
  const svg = document.createElementNS(kSvg, 'svg'), line = document.createElementNS(kSvg, 'path');
  for (const [key, value] of [
           ['class', 'spark'], ['viewBox', '0 0 100 24'], ['preserveAspectRatio', 'none'], ['aria-hidden', 'true']])
    svg.setAttribute(key, value);
  svg.append(line);
  const number = make('span');
  const summary = make(
      'summary', {}, dot, make('span', {class: 'vip'}, name, tail, ' ', reason), address,
      make('span', {class: 'backs'}, blocks, stateText), svg,
      make('span', {class: 'rate'}, number, make('small', {}, ' /s')),
      make('span', {class: 'turn', 'aria-hidden': 'true'}));
  const details = make('details', {}, summary);
  let current = null, shown = null;
  const fill = () => {
    if (!shown) details.append((shown = vipDetails(rates)).element);
    shown.update(current);
  };
  details.addEventListener('toggle', () => {
    if (details.open) fill();
    onToggle(details.open);
  });
  return {
    element: make('li', {}, details),
    summary,
    /** Returns the IDs of the VIP's addresses if it is expanded. */
    openIds: () => (details.open ? current.vip.ids ?? [current.vip.id] : []),
    open() {
      details.open = true;
    },
    update(row) {
      current = row;
      const {vip, state} = row;
      setAttr(dot, 'data-state', state.state);
      setAttr(dot, 'aria-label', {good: 'healthy', warn: 'degraded', bad: 'unavailable'}[state.state]);
      setEndpointText(name, shortName(vip));
      setText(tail, ` ${vip.protocol}`);
      setText(reason, state.reason ?? '');
      setAttr(reason, 'data-state', state.state);
      setEndpointText(address, vip.address === vip.vip ? '' : String(vip.address));
      setAttr(details, 'data-name', String(vip.vip));
      drawBlocks(blocks, vip);
      setText(stateText, state.text);
      setAttr(line, 'd', sparkline(rates.points(vipKey(vip))));
      setText(number, rate(row.rate));
      if (details.open) fill();
    },
  };
}

const kBlockStates = new Map([['in', 'serve'], ['standby', 'standby']]);

/** Draws one marker for each backend, and for each task that is not a backend. */
function drawBlocks(parent, {backend = [], total = 0}) {
  const states = backend.map((one) => kBlockStates.get(backendText(one)) ?? 'drain');
  states.push(...Array(Math.max(0, Math.min(total - backend.length, kMaxBlocks))).fill('drain'));
  const shown = states.sort().slice(0, kMaxBlocks);  // "drain" sorts first, so that the limit does not hide it
  while (parent.children.length > shown.length) parent.lastChild.remove();
  while (parent.children.length < shown.length) parent.append(make('i'));
  shown.forEach((state, i) => setAttr(parent.children[i], 'data-state', state));
}

export class Vips {
  #limit = kPage;
  #input = null;                             // the last argument of show()
  #wanted = null;                            // the VIP selected in the URL, until it has been shown
  #expanded = new Set(savedValues('open'));  // labels
  #taskSearch = new TaskSearch(byId('vips-empty'));

  /** `apps` is an AppRecords. */
  constructor(rates, apps) {
    this.rates = rates;
    this.apps = apps;
    this.list = new List(byId('vips-list'), ({vip}) => this.#createRow(vipLabel(vip)));
    const restart = () => {
      this.#limit = kPage;
      this.#draw();
    };
    bindInput(byId('vips-filter'), 'vips', restart);
    for (const input of document.querySelectorAll('input[name=sort]')) {
      input.checked = input.value === (savedValues('sort').includes('rate') ? 'rate' : 'name');
      input.addEventListener('input', () => {
        saveValues('sort', input.value === 'rate' ? ['rate'] : []);
        restart();
      });
    }
    byId('vips-more').addEventListener('click', () => {
      this.#limit += kPage;
      this.#draw();
    });
  }

  /** Returns the IDs of the expanded VIPs. */
  open() {
    return [...this.#expanded].flatMap((label) => this.list.row(label)?.openIds() ?? []);
  }

  /**
   * Takes {vips, loadState, more, nodes, place}. `loadState` is "no_state", "loading" or "complete", and `more` is the
   * number of VIPs that have not been fetched yet.
   */
  show(input) {
    this.#input = input;
    this.#draw();
  }

  /** Expands the selected VIP and scrolls to it, as soon as show() has it. */
  follow(name) {
    this.#wanted = name ?? null;
  }

  #createRow(label) {
    const row = vipRow(this.rates, (isOpen) => {
      this.#expanded[isOpen ? 'add' : 'delete'](label);
      saveValues('open', [...this.#expanded].slice(-kMaxSavedOpen));
    });
    if (this.#expanded.has(label)) row.open();
    return row;
  }

  #draw() {
    if (this.#input === null) return;
    const {vips, nodes, place, more: unfetched} = this.#input, filter = byId('vips-filter').value.trim();
    const sort = document.querySelector('input[name=sort]:checked').value;
    const rows = pickVips(vips, {filter, sort, rates: this.rates, apps: this.apps, nodes: nodes ?? [], place});
    // Keep the focused and the expanded rows even if they have moved beyond the limit.
    const kept = new Set([this.list.focused(), ...this.#expanded]);
    const shown = rows.filter((row, i) => i < this.#limit || kept.has(vipLabel(row.vip)));
    this.list.show(shown, (row) => vipLabel(row.vip));
    const all = vips.length + unfetched, isUnfiltered = rows.length === vips.length;
    setText(byId('vips-count'), isUnfiltered ? count(all) : `${count(rows.length)} of ${count(all)}`);
    const empty = byId('vips-empty'), [reason, message] = this.#explain(rows, filter);
    empty.hidden = rows.length > 0 && reason !== 'missing';
    setAttr(empty, 'data-reason', reason);
    setText(empty, message ?? kEmptyMessages[reason]);
    this.#taskSearch.find(rows.length === 0 ? filter : '');
    byId('vips-head').hidden = rows.length === 0;
    more(byId('vips-more'), rows.length - shown.length + (isUnfiltered ? unfetched : 0));
    this.#reveal(rows[0]);
  }

  /** Returns why the list is empty or lacks the selected VIP, and the message if kEmptyMessages has none. */
  #explain(rows, filter) {
    const {vips, loadState, place} = this.#input;
    if (loadState !== 'complete') return [loadState];
    if (place.vip !== undefined && !rows[0]?.named) return ['missing', `VIP ${place.vip} does not exist.`];
    if (filter === '' && place.app) return ['none_selected', `App ${place.app} has no task behind a VIP.`];
    if (filter === '' && place.node) return ['none_selected', `No VIP has a backend on ${place.node}.`];
    return [vips.length > 0 ? 'no_match' : 'no_vips'];
  }

  #reveal(first) {
    if (this.#wanted === null || !first?.named) return;
    this.#wanted = null;
    const row = this.list.row(vipLabel(first.vip));
    row.open();
    row.summary.focus();
    row.summary.scrollIntoView({block: 'center'});
  }
}
