// The service map, as a diagram and as a table. Loaded after the first poll.

import {graphOf, findApp, around, overview, totalRate, traffic} from './calls_model.js';
import {byId, kPage, List, make, more, setText, setAttr} from './dom.js';
import {callNames, count, keepEnd, levelOf, rate, unheardText, vipState, words} from './model.js';
import {kMatch} from './names.js';
import {linkTo} from './place.js';
import {TaskSearch} from './task_list.js';
import {bindInput} from './view_state.js';

const kSvg = 'http://www.w3.org/2000/svg';
const kBox = {
  width: 176,
  height: 50,
  minWidth: 136
};                            // px
const kLongName = 16;         // characters; a longer name takes two lines
const kMaxName = 30;          // characters that fit into two lines
const kRow = 12, kBend = 16;  // px: the gap between boxes, and the height of a line that passes a column
const kMinGap = 56;           // px between columns
const kFewLines = 18;         // up to this many lines, every line shows its rate

const style = make('link', {rel: 'stylesheet', href: 'page/calls.css'});
const styled = new Promise((done) => {
  style.onload = style.onerror = done;
});
document.head.append(style);

const linkToApp = (app) => (app === undefined ? '#calls' : linkTo({calls: app}));
function amount({kind, open, perSecond, failedPerSecond}) {
  if (kind === 'denied') return `${rate(perSecond)}/s denied`;
  if (failedPerSecond > 0) return `${rate(failedPerSecond)}/s failed`;
  return perSecond > 0 ? `${rate(perSecond)}/s` : `${count(open)} open`;
}

let graph = graphOf([]), chosen, states = new Map(), before = new Set(), limit = kPage, requestedApp, omissions = '';

/** Returns the state of each app: that of its health record if it fails, and otherwise its VIPs' worst. */
function statesOf({vips, status}) {
  const all = new Map(), rank = {bad: 0, warn: 1, good: 2};
  for (const vip of vips) {
    const {state, text, reason} = vipState(vip);
    for (const app of callNames(vip)) {
      if (rank[state] < (rank[all.get(app)?.state] ?? 3))
        all.set(app, {state, text: state === 'warn' ? `${text} backends` : reason});
    }
  }
  for (const {name, health} of status.apps?.failing ?? [])
    all.set(name, {state: levelOf(health.status.state), text: words(health.status.reason)});
  return all;
}

const boxes = new List(byId('calls-boxes'), () => {
  const name = make('b'), note = make('small'), element = make('a', {class: 'box'}, name, note);
  return {
    element,
    update({item, x, y, width}) {
      const {key} = item, text = graph.names.get(key) ?? key, state = states.get(key);
      const sum = (side) => totalRate(graph, key, side);
      const trouble = state && state.state !== 'good' ? `! ${state.text}` : '';
      setText(name, keepEnd(text, kMaxName));
      setText(
          note,
          trouble ||
              (sum('to') > 0 ? `${rate(sum('to'))}/s inbound` :
                   sum('from') > 0 ? `${rate(sum('from'))}/s outbound` :
                                     ''));
      setAttr(element, 'href', linkToApp(key === chosen ? undefined : key));
      setAttr(element, 'title', text);
      setAttr(name, 'class', text.length > kLongName ? 'long' : '');
      setAttr(element, 'data-state', state?.state ?? 'good');
      setAttr(element, 'data-chosen', String(key === chosen));
      element.dataset.key = key;
      Object.assign(element.style, {left: `${x}px`, top: `${y}px`, width: `${width}px`, height: `${kBox.height}px`});
    },
  };
});

/** Sets the center (x, y) of each box and bend, and returns the diagram's dimensions. */
function measure(columns, room) {
  const gaps = Math.max(columns.length - 1, 1);
  const width = Math.max(kBox.minWidth, Math.min(kBox.width, (room - gaps * kMinGap) / columns.length));
  const step = Math.max(width + kMinGap, Math.min((room - width) / gaps, 2.2 * width));
  const heightOf = (item) => (item.bend ? kBend : kBox.height) + kRow;
  const heights = columns.map((column) => column.reduce((sum, item) => sum + heightOf(item), 0));
  const height = Math.max(...heights, kBox.height + kRow);
  columns.forEach((column, i) => {
    let y = (height - heights[i]) / 2;
    for (const item of column) {
      Object.assign(item, {x: i * step + width / 2, y: y + heightOf(item) / 2});
      y += heightOf(item);
    }
  });
  return {width, height, all: Math.max(0, (columns.length - 1) * step + width)};
}

/** Spreads the line ends along each side of a box, sorted by destination so that they do not cross. */
function spread(lines) {
  const ends = new Map();
  for (const line of lines) {
    const last = line.way.length - 1;
    for (const [item, next, side] of [
             [line.way[0], line.way[1], 'right'], [line.way[last], line.way[last - 1], 'left']]) {
      const key = `${item.id} ${side}`;
      ends.set(key, [...(ends.get(key) ?? []), {line, side, item, next}]);
    }
  }
  for (const all of ends.values()) {
    all.sort((a, b) => a.next.y - b.next.y);
    const step = Math.min(9, (kBox.height - 14) / all.length);
    all.forEach(({line, side, item}, i) => {
      line[side] = {y: item.y + (i - (all.length - 1) / 2) * step, of: all.length};
    });
  }
}

function draw(tag, attributes, text) {
  const element = document.createElementNS(kSvg, tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  if (text !== undefined) element.textContent = text;
  return element;
}

function path(line, width) {
  const points = line.way.flatMap((item, i) => {
    if (i === 0) return [[item.x + width / 2, line.right.y]];
    if (i === line.way.length - 1) return [[item.x - width / 2, line.left.y]];
    return [[item.x - width / 2, item.y], [item.x + width / 2, item.y]];  // cross this column horizontally
  });
  const isForward = line.way[0] === line.from;
  points[isForward ? points.length - 1 : 0][0] += isForward ? -7 : 7;  // room for the arrow
  if (!isForward) points.reverse();
  return points
      .map(([x, y], i) => {
        if (i === 0) return `M${x.toFixed(1)} ${y.toFixed(1)}`;
        const [before, from] = points[i - 1], middle = ((before + x) / 2).toFixed(1);
        return `C${middle} ${from.toFixed(1)} ${middle} ${y.toFixed(1)} ${x.toFixed(1)} ${y.toFixed(1)}`;
      })
      .join('');
}

/** Places a line's label at its less crowded end, or in the middle of a long line. */
function labelPosition({way, left, right}, width, thick) {
  const bend = way[Math.floor(way.length / 2)], above = 3 + thick / 2;
  if (way.length > 2) return {x: bend.x, y: bend.y - above, 'text-anchor': 'middle'};
  return right.of <= left.of ? {x: way[0].x + width / 2 + 8, y: right.y - above, 'text-anchor': 'start'} :
                               {x: way[1].x - width / 2 - 12, y: left.y - above, 'text-anchor': 'end'};
}

function drawLines(lines, {width, height, all}) {
  const svg = byId('calls-lines');
  setAttr(svg, 'width', String(all));
  setAttr(svg, 'height', String(height));
  const most = Math.max(...lines.map(({link}) => traffic(link)), 1e-9);
  const drawn = lines.map((line) => {
    const {link} = line, thick = 1.2 + 4.3 * Math.sqrt(traffic(link) / most);
    const fails = link.failedPerSecond > 0;
    const ends = {'data-from': link.from, 'data-to': link.to, 'data-fails': String(fails)};
    const quiet = !fails && lines.length > kFewLines && link.from !== chosen && link.to !== chosen ? 'quiet' : '';
    const arrow = fails || link.kind === 'denied' ? 'calls-denied' :
        link.kind === 'audited'                   ? 'calls-audited' :
                                                    'calls-arrow';
    return [
      draw('path', {
        ...ends,
        'data-kind': link.kind,
        d: path(line, width),
        'stroke-width': thick.toFixed(1),
        'marker-end': `url(#${arrow})`
      }),
      draw('text', {...ends, ...labelPosition(line, width, thick), class: quiet}, amount(link))
    ];
  });
  byId('calls-all').replaceChildren(...drawn.map(([line]) => line), ...drawn.map(([, number]) => number));
}

/** Highlights the app under the pointer with its links, and dims the rest. */
function highlight(key) {
  const picture = byId('calls-picture');
  picture.classList.toggle('pointing', key !== undefined);
  const near = new Set([key]);
  for (const line of byId('calls-all').children) {
    const {from, to} = line.dataset, isNear = from === key || to === key;
    line.classList.toggle('near', isNear);
    if (isNear) near.add(from).add(to);
  }
  for (const one of byId('calls-boxes').children) one.classList.toggle('near', near.has(one.dataset.key));
}
for (const [begin, end] of [['mouseover', 'mouseout'], ['focusin', 'focusout']]) {
  byId('calls-boxes').addEventListener(begin, (event) => highlight(event.target.closest('a')?.dataset.key));
  byId('calls-boxes').addEventListener(end, () => highlight(undefined));
}

const rows = new List(byId('calls-rows'), () => {
  const cells = ['', '', '', 'num', 'num state-failed', 'num', ''].map((name) => make('td', {class: name}));
  const links = cells.slice(0, 2).map((cell) => cell.appendChild(make('a')));
  return {
    element: make('tr', {}, ...cells),
    update(link) {
      [link.from, link.to].forEach((key, i) => {
        setText(links[i], graph.names.get(key) ?? key);
        setAttr(links[i], 'href', linkToApp(key));
      });
      const [passed, lost] = link.kind === 'denied' ? [0, link.perSecond] : [link.perSecond, link.failedPerSecond];
      [[...link.vias].join(', '), rate(passed), lost > 0 ? rate(lost) : '', count(link.open),
       [...link.nodes].join(', ')]
          .forEach((text, i) => setText(cells[i + 2], text));
    },
  };
});

function caption(picture) {
  if (graph.links.length === 0) return `No recent connections to any VIP.`;
  if (chosen !== undefined) {
    if (picture.columns.flat().length === 1) return `No recent VIP connections to or from ${chosen}.`;
    return `Clients of ${graph.names.get(chosen) ?? chosen} are on the left, and its dependencies are on the right.${
        picture.hidden > 0 ? ` The diagram omits ${count(picture.hidden)} links with less traffic.` : ''}`;
  }
  const refused =
      [...picture.keys].some((key) => states.get(key)?.state === 'bad') ? ', starting with unavailable ones' : '';
  return picture.hidden > 0 ? `Showing the ${count(picture.keys.size)} busiest of ${count(graph.names.size)} services${
                                  refused}. Search by name to see others.` :
                              'Arrows point from client to service, with the cluster\'s new connections per second.';
}

function show() {
  if (byId('calls-inside').hidden) return;
  const broken = new Set([...states].filter(([, {state}]) => state === 'bad').map(([app]) => app));
  const picture = chosen === undefined ? overview(graph, before, broken) : around(graph, chosen);
  if (chosen === undefined) before = picture.keys;
  const size = measure(picture.columns, byId('calls-picture').clientWidth - 2);
  spread(picture.lines);
  drawLines(picture.lines, size);
  const items = picture.columns.flat().filter((item) => !item.bend);
  byId('calls-picture').hidden = items.length === 0;
  const shown = new Set();  // an app can appear on both sides of the selected one
  const idOf = ({item: {key, id}}) => (!shown.has(key) && shown.add(key) ? key : id);
  boxes.show(
      items.map((item) => ({item, x: item.x - size.width / 2, y: item.y - kBox.height / 2, width: size.width})), idOf);
  byId('calls-boxes').style.width = `${size.all}px`;
  byId('calls-boxes').style.height = `${size.height}px`;
  setText(byId('calls-note'), caption(picture));
  byId('calls-back').hidden = chosen === undefined;
  const listed = graph.links.filter(({from, to}) => chosen === undefined || from === chosen || to === chosen);
  rows.show(listed.slice(0, limit), ({id}) => id);
  byId('calls-scroll').hidden = listed.length === 0;
  more(byId('calls-more'), listed.length - limit);
  setText(byId('calls-missed'), omissions);
  byId('calls-window').hidden = listed.length === 0;
  showSearch();
}

const search = byId('calls-find'), taskSearch = new TaskSearch(byId('calls-unknown'));

function showSearch() {
  const isUnknown = search.value.trim() !== '' && findApp(graph, search.value) === undefined;
  setText(byId('calls-unknown'), isUnknown ? 'No service with that name has recent connections.' : '');
  taskSearch.find(isUnknown ? search.value : '');
}
bindInput(search, 'service', showSearch);
for (const id of ['calls-back', 'calls-boxes', 'calls-rows']) {
  byId(id).addEventListener('click', ({target}) => {
    if (!target.closest('a')) return;
    search.value = '';
    search.dispatchEvent(new Event('input'));
  });
}

byId('calls-more').addEventListener('click', () => {
  limit += kPage;
  show();
});
byId('calls-form').addEventListener('submit', (event) => {
  event.preventDefault();
  const found = findApp(graph, search.value);
  if (found !== undefined) location.hash = linkToApp(found);
});
new ResizeObserver(() => show()).observe(byId('calls-inside'));

/**
 * `answer` is from /v1/calls, `latest` has the node's VIPs and status, `app` is the app selected in the URL, and `idOf`
 * translates names to IDs.
 */
export async function showCalls(answer, latest, app, idOf) {
  await styled;
  omissions = [
    ...(answer.unheard ?? []).map(unheardText),
    ...(answer.more > 0 ? [`${count(answer.more)} connections from the least active clients are omitted.`] : [])
  ].join(' ');
  graph = graphOf(answer.calls ?? [], idOf);
  states = statesOf(latest);
  const isOther = app !== requestedApp;
  requestedApp = app;
  if (isOther) limit = kPage;
  chosen = graph.names.has(app) ? app : findApp(graph, app ?? '', kMatch.exact) ?? app;
  byId('calls-names')
      .replaceChildren(
          ...[...graph.names.keys()].filter((key) => !key.includes(':')).sort().map((key) => make('option', {
                                                                                      value: graph.names.get(key)
                                                                                    })));
  show();
  const own = byId('calls-boxes').querySelector('[data-chosen=true]');
  if (!isOther || !own) return;
  byId('calls-picture').scrollLeft = own.offsetLeft - (byId('calls-picture').clientWidth - own.offsetWidth) / 2;
  // The first data may have moved the section since the page scrolled to it.
  if (document.activeElement === byId('calls')) byId('calls').scrollIntoView();
}
