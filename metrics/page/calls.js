// The service map, as a diagram and as a table. Loaded after the first poll.

import {graphOf, findApp, around, overview} from './calls_model.js';
import {by, kPage, List, make, more, say, set} from './dom.js';
import {callNames, count, rate, vipState} from './model.js';
import {linkTo} from './place.js';

const kSvg = 'http://www.w3.org/2000/svg';
const kBox = {width: 176, height: 50, least: 136};  // px
const kLongName = 16;                               // letters; beyond, it takes two lines
const kRow = 12, kBend = 16;                        // px between boxes, and that a line takes on its way past them
const kLeastGap = 56;                               // px between columns
const kFewLines = 18;                               // each of which has its number written on it

const style = make('link', {rel: 'stylesheet', href: 'page/calls.css'});
const styled = new Promise((done) => { style.onload = style.onerror = done; });
document.head.append(style);

const place = (app) => (app === undefined ? '#calls' : linkTo({calls: app}));
const amount = ({open, perSecond}) => (perSecond > 0 ? `${rate(perSecond)}/s` : `${count(open)} open`);

let graph = graphOf([]), chosen, states = new Map(), before = new Set(), limit = kPage, asked, missed = '';

/** The worst that can be said of an app's VIPs. */
function statesOf(vips) {
  const all = new Map(), rank = {bad: 0, warn: 1, good: 2};
  for (const vip of vips) {
    const {state, text} = vipState(vip);
    for (const app of callNames(vip)) {
      if (rank[state] < (rank[all.get(app)?.state] ?? 3)) all.set(app, {state, text});
    }
  }
  return all;
}

const boxes = new List(by('calls-boxes'), () => {
  const name = make('b'), note = make('small'), element = make('a', {class: 'box'}, name, note);
  return {
    element,
    update({item, x, y, width}) {
      const {key} = item, text = graph.names.get(key) ?? key, state = states.get(key);
      const sum = (side) => graph.links.filter((link) => link[side] === key).reduce((all, link) => all + link.perSecond, 0);
      const trouble = state && state.state !== 'good' ? `! ${state.state === 'warn' ? `${state.text} backends` : state.text}` : '';
      say(name, text);
      say(note, trouble || (sum('to') > 0 ? `${rate(sum('to'))}/s inbound` : sum('from') > 0 ? `${rate(sum('from'))}/s outbound` : ''));
      set(element, 'href', place(key === chosen ? undefined : key));
      set(element, 'title', text);
      set(name, 'class', text.length > kLongName ? 'long' : '');
      set(element, 'data-state', state?.state ?? 'good');
      set(element, 'data-chosen', String(key === chosen));
      element.dataset.key = key;
      Object.assign(element.style, {left: `${x}px`, top: `${y}px`, width: `${width}px`, height: `${kBox.height}px`});
    },
  };
}, by('calls'));

/** Where everything is: boxes and bends get x and y, their middle. */
function measure(columns, room) {
  const gaps = Math.max(columns.length - 1, 1);
  const width = Math.max(kBox.least, Math.min(kBox.width, (room - gaps * kLeastGap) / columns.length));
  const step = Math.max(width + kLeastGap, Math.min((room - width) / gaps, 2.2 * width));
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

/** Lines leave a box one below the other, in the order of where they lead. */
function spread(lines) {
  const ends = new Map();
  for (const line of lines) {
    const last = line.way.length - 1;
    for (const [item, next, side] of [[line.way[0], line.way[1], 'right'], [line.way[last], line.way[last - 1], 'left']]) {
      const key = `${item.id} ${side}`;
      ends.set(key, [...(ends.get(key) ?? []), {line, side, item, next}]);
    }
  }
  for (const all of ends.values()) {
    all.sort((a, b) => a.next.y - b.next.y);
    const step = Math.min(9, (kBox.height - 14) / all.length);
    all.forEach(({line, side, item}, i) => { line[side] = {y: item.y + (i - (all.length - 1) / 2) * step, of: all.length}; });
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
    return [[item.x - width / 2, item.y], [item.x + width / 2, item.y]];  // past the boxes of that column
  });
  const isForward = line.way[0] === line.from;
  points[isForward ? points.length - 1 : 0][0] += isForward ? -7 : 7;  // room for the arrow
  if (!isForward) points.reverse();
  return points.map(([x, y], i) => {
    if (i === 0) return `M${x.toFixed(1)} ${y.toFixed(1)}`;
    const [before, from] = points[i - 1], middle = ((before + x) / 2).toFixed(1);
    return `C${middle} ${from.toFixed(1)} ${middle} ${y.toFixed(1)} ${x.toFixed(1)} ${y.toFixed(1)}`;
  }).join('');
}

/** Where fewer lines meet, or halfway of a long one. */
function numberAt({way, left, right}, width, thick) {
  const bend = way[Math.floor(way.length / 2)], above = 3 + thick / 2;
  if (way.length > 2) return {x: bend.x, y: bend.y - above, 'text-anchor': 'middle'};
  return right.of <= left.of ? {x: way[0].x + width / 2 + 8, y: right.y - above, 'text-anchor': 'start'}
    : {x: way[1].x - width / 2 - 12, y: left.y - above, 'text-anchor': 'end'};
}

function drawLines(lines, {width, height, all}) {
  const svg = by('calls-lines');
  set(svg, 'width', String(all));
  set(svg, 'height', String(height));
  const most = Math.max(...lines.map(({link}) => link.perSecond + link.open / 10), 1e-9);
  const drawn = lines.map((line) => {
    const {link} = line, thick = 1.2 + 4.3 * Math.sqrt((link.perSecond + link.open / 10) / most);
    const ends = {'data-from': link.from, 'data-to': link.to};
    const quiet = lines.length > kFewLines && link.from !== chosen && link.to !== chosen ? 'quiet' : '';
    return [draw('path', {...ends, d: path(line, width), 'stroke-width': thick.toFixed(1), 'marker-end': 'url(#calls-arrow)'}),
      draw('text', {...ends, ...numberAt(line, width, thick), class: quiet}, amount(link))];
  });
  by('calls-all').replaceChildren(...drawn.map(([line]) => line), ...drawn.map(([, number]) => number));
}

/** Only what concerns the app that somebody points at stays clear. */
function point(key) {
  const picture = by('calls-picture');
  picture.classList.toggle('pointing', key !== undefined);
  const near = new Set([key]);
  for (const line of by('calls-all').children) {
    const {from, to} = line.dataset, isNear = from === key || to === key;
    line.classList.toggle('near', isNear);
    if (isNear) near.add(from).add(to);
  }
  for (const one of by('calls-boxes').children) one.classList.toggle('near', near.has(one.dataset.key));
}
for (const [begin, end] of [['mouseover', 'mouseout'], ['focusin', 'focusout']]) {
  by('calls-boxes').addEventListener(begin, (event) => point(event.target.closest('a')?.dataset.key));
  by('calls-boxes').addEventListener(end, () => point(undefined));
}

const rows = new List(by('calls-rows'), () => {
  const cells = ['', '', '', 'num', 'num', ''].map((name) => make('td', {class: name}));
  const links = cells.slice(0, 2).map((cell) => cell.appendChild(make('a')));
  return {
    element: make('tr', {}, ...cells),
    update(link) {
      [link.from, link.to].forEach((key, i) => { say(links[i], graph.names.get(key) ?? key); set(links[i], 'href', place(key)); });
      [[...link.vias].join(', '), rate(link.perSecond), count(link.open), [...link.nodes].join(', ')].forEach((text, i) => say(cells[i + 2], text));
    },
  };
}, by('calls'));

function sentence(picture) {
  const refusing = chosen !== undefined && states.get(chosen)?.state === 'bad';
  const lost = refusing ? ` ${chosen} is refusing connections. Refused connections are not counted, so its clients disappear from the map after two minutes.` : '';
  if (graph.links.length === 0) return `No recent connections to any VIP.${lost}`;
  if (chosen !== undefined) {
    if (picture.columns.flat().length === 1) return `No recent VIP connections to or from ${chosen}.${lost}`;
    return `Clients of ${graph.names.get(chosen) ?? chosen} are on the left, and its dependencies are on the right.${picture.hidden > 0 ? ` The diagram omits ${count(picture.hidden)} links with less traffic.` : ''}${lost}`;
  }
  const refused = [...picture.keys].some((key) => states.get(key)?.state === 'bad') ? ', starting with unavailable ones' : '';
  return picture.hidden > 0 ? `Showing the ${count(picture.keys.size)} busiest of ${count(graph.names.size)} services${refused}. Search by name to see others.` : 'Arrows point from client to service. Rates are new connections per second across the cluster.';
}

function show() {
  if (by('calls-inside').hidden) return;
  const broken = new Set([...states].filter(([, {state}]) => state === 'bad').map(([app]) => app));
  const picture = chosen === undefined ? overview(graph, before, broken) : around(graph, chosen);
  if (chosen === undefined) before = picture.keys;
  const size = measure(picture.columns, by('calls-picture').clientWidth - 2);
  spread(picture.lines);
  drawLines(picture.lines, size);
  const items = picture.columns.flat().filter((item) => !item.bend);
  by('calls-picture').hidden = items.length === 0;
  const shown = new Set();  // an app may stand on both sides of the one that is chosen
  const idOf = ({item: {key, id}}) => (!shown.has(key) && shown.add(key) ? key : id);
  boxes.show(items.map((item) => ({item, x: item.x - size.width / 2, y: item.y - kBox.height / 2, width: size.width})), idOf);
  by('calls-boxes').style.width = `${size.all}px`;
  by('calls-boxes').style.height = `${size.height}px`;
  say(by('calls-note'), sentence(picture));
  by('calls-back').hidden = chosen === undefined;
  const listed = graph.links.filter(({from, to}) => chosen === undefined || from === chosen || to === chosen);
  rows.show(listed.slice(0, limit), ({id}) => id);
  by('calls-scroll').hidden = listed.length === 0;
  more(by('calls-more'), listed.length - limit);
  say(by('calls-missed'), missed);
}

by('calls-more').addEventListener('click', () => { limit += kPage; show(); });
by('calls-form').addEventListener('submit', (event) => {
  event.preventDefault();
  const found = findApp(graph, by('calls-find').value);
  say(by('calls-unknown'), found === undefined && by('calls-find').value.trim() !== '' ? 'No service with that name has recent connections.' : '');
  if (found !== undefined) location.hash = place(found);
});
new ResizeObserver(() => show()).observe(by('calls-inside'));

/** `vips` as /v1/vips?since= has them; `app`: whom the address names. */
export async function showCalls(answer, vips, app) {
  await styled;
  missed = [...(answer.unheard ?? []).map(({node, why}) => `No data from node ${node}, which ${why}.`),
    ...(answer.more > 0 ? [`${count(answer.more)} connections from the least active clients are omitted.`] : [])].join(' ');
  graph = graphOf(answer.calls ?? []);
  states = statesOf(vips);
  const isOther = app !== asked;
  asked = app;
  if (isOther) limit = kPage;
  chosen = graph.names.has(app) ? app : [...graph.names.keys()].find((key) => key.toLowerCase() === app?.toLowerCase()) ?? app;
  by('calls-names').replaceChildren(...[...graph.names.keys()].filter((key) => !key.includes(':')).sort().map((key) => make('option', {value: key})));
  show();
  const own = by('calls-boxes').querySelector('[data-chosen=true]');
  if (isOther && own) by('calls-picture').scrollLeft = own.offsetLeft - (by('calls-picture').clientWidth - own.offsetWidth) / 2;
}
