// The list of VIPs. An expanded VIP shows its backends and their tasks.

import {byId, kPage, List, make, more, setEndpointText, setText, setAttr, setWrappableText} from './dom.js';
import {backendsOf} from './feed.js';
import {backendText, callNames, count, pickVips, rate, shortName, vipLabel} from './model.js';
import {linkTo} from './place.js';
import {sparkline, vipKey} from './rates.js';

const kMaxBlocks = 12;        // backend markers per VIP
const kReportPause = 10_000;  // ms between refreshes of an expanded VIP's diagnosis
const kSvg = 'http://www.w3.org/2000/svg';

/** Explanations for an empty list. A missing VIP has a message that includes its label. */
const kEmptyMessages = {
  loading: 'Loading the remaining VIPs…',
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
      const {task} = backend;
      setText(cells[0], String(backend.endpoint || '–'));
      setAttr(cells[1], 'class', backend.reason === 'ok' ? '' : 'state-drain');
      setAttr(cells[1], 'data-kind', String(backend.reason));
      setText(cells[1], backendText(backend));
      setText(cells[2], String(backend.why));
      setWrappableText(link, String(task || '–'));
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

/**
 * Creates the details of an expanded VIP. `loadReports(label)` resolves to the daemon's report on each address, or
 * null.
 */
function vipDetails(rates, loadReports) {
  const verdict = make('p', {class: 'ending'}), command = make('code'), link = make('a', {}, 'Link to this VIP');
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
  let reports = [], loadedFor = null, loadedAt = 0, current = null;

  const draw = () => {
    const {vip} = current, latest = new Map(backendsOf(vip).map((backend) => [backend.endpoint, backend]));
    const rows =
        reports.flatMap(({backends}) => backends).map((backend) => ({
                                                        backend,
                                                        live: latest.get(backend.endpoint),
                                                        perSecond: rates.of(`${vipKey(vip)} ${backend.endpoint}`)
                                                      }));
    list.show(
        [...new Map(rows.map((row) => [row.backend.endpoint || row.backend.task, row])).values()],
        ({backend}) => backend.endpoint || backend.task);
    table.hidden = rows.length === 0;
    const status = reports.map((report) => report.status).find(({state}) => state !== 'ok') ?? vip.status;
    setText(verdict, status ? `${status.state}: ${status.cause}. Next step: ${status.next_step}.` : '');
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
        'div', {class: 'inside', tabindex: '0', role: 'group', 'aria-label': 'Backends'}, verdict, outside, table,
        note),
    update(row) {
      current = row;
      draw();
      // Reload when the backends change, and periodically, because the reasons contain ages.
      const now = Date.now();
      if (loadedFor === row.vip.backend && now - loadedAt < kReportPause) return;
      [loadedFor, loadedAt] = [row.vip.backend, now];
      loadReports(vipLabel(row.vip)).then((found) => {
        if (loadedAt !== now || !found) return;
        reports = found;
        draw();
      });
    },
  };
}

function vipRow(rates, loadReports) {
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
    if (!shown) details.append((shown = vipDetails(rates, loadReports)).element);
    shown.update(current);
  };
  details.addEventListener('toggle', () => {
    if (details.open) fill();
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
  #vips = [];
  #place = {};
  #known = null;   // null until the first response
  #more = 0;       // VIPs that have not been fetched yet
  #wanted = null;  // the VIP selected in the URL, until it has been shown
  constructor(rates, loadReports, idOf) {
    this.idOf = idOf;
    this.rates = rates;
    this.list = new List(byId('vips-list'), () => vipRow(rates, loadReports), byId('vips'));
    for (const input of [byId('vips-filter'), ...document.querySelectorAll('input[name=sort]')]) {
      input.addEventListener('input', () => {
        this.#limit = kPage;
        this.#draw();
      });
    }
    byId('vips-more').addEventListener('click', () => {
      this.#limit += kPage;
      this.#draw();
    });
  }

  /** Returns the IDs of the expanded VIPs. */
  open() {
    return this.#rows().flatMap((row) => row.openIds());
  }

  /**
   * `known` is true if the daemon has a complete state. `more` is the number of VIPs that have not been fetched yet.
   */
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

  #rows() {
    return this.#vips.map((vip) => this.list.row(vipLabel(vip))).filter(Boolean);
  }

  #draw() {
    const sort = document.querySelector('input[name=sort]:checked').value;
    const rows = pickVips(
        this.#vips, {filter: byId('vips-filter').value, sort, rates: this.rates, place: this.#place, idOf: this.idOf});
    const focused = this.list.focused();
    // Keep the focused row even if it has moved beyond the limit.
    const shown = rows.filter((row, i) => i < this.#limit || vipLabel(row.vip) === focused);
    this.list.show(shown, (row) => vipLabel(row.vip));
    const all = this.#vips.length + this.#more, isWhole = this.#more === 0;
    setText(
        byId('vips-count'), rows.length === this.#vips.length ? count(all) : `${count(rows.length)} of ${count(all)}`);
    const empty = byId('vips-empty'),
          isMissing = isWhole && this.#place.vip !== undefined && all > 0 && !rows[0]?.named;
    empty.hidden = rows.length > 0 && !isMissing;
    byId('vips-head').hidden = rows.length === 0;
    const reason = isMissing ? 'missing' :
        !isWhole             ? 'loading' :
        all > 0              ? 'no_match' :
        !this.#known         ? 'no_state' :
                               'no_vips';
    setAttr(empty, 'data-reason', reason);
    setText(empty, isMissing ? `VIP ${this.#place.vip} does not exist.` : kEmptyMessages[reason]);
    more(byId('vips-more'), rows.length - shown.length + (rows.length === this.#vips.length ? this.#more : 0));
    this.#follow(rows[0]);
  }

  #follow(first) {
    if (this.#wanted === null || !first?.named) return;
    this.#wanted = null;
    const row = this.list.row(vipLabel(first.vip));
    row.open();
    row.summary.focus();
    row.summary.scrollIntoView({block: 'center'});
  }
}
