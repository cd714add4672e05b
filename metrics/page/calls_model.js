// The layout of the service map: which apps it shows, and where. No DOM access.

import {appNames, kMatch, matcher} from './names.js';

export const kMaxApps = 16;      // in the overview
const kMaxLines = 26;            // in the overview
export const kMaxNeighbors = 9;  // in each column next to the selected app
const kSweeps = 6;               // passes that reduce line crossings

export const traffic = (link) => link.perSecond + link.failedPerSecond + link.open / 10;
const byTraffic = (a, b) => traffic(b) - traffic(a) || (a.id < b.id ? -1 : 1);

const kDisplayNames = {
  app: (name) => name,
  process: (name) => (name ? `${name} (process)` : 'host process'),
  address: (name) => `${name} (address)`,
  edge: () => 'ingress',
  denied: (name) => `${name} (denied)`,
  audited: (name) => `${name} (audited)`,
};
const displayName = ({kind, from}, idOf) =>
    (kDisplayNames[kind] ?? kDisplayNames.app)(kind === 'process' ? String(from) : idOf(String(from)));

/**
 * Merges the calls between each pair of services into one link: {id, kind, from, to, open, perSecond, failedPerSecond,
 * vias, nodes}. `names` maps keys to display names. `idOf` translates an app's name to its ID.
 */
export function graphOf(calls, idOf = String) {
  const names = new Map(), links = new Map();
  for (const call of calls) {
    const from = call.kind === 'app' ? call.from : `${call.kind}:${call.from}`;
    names.set(from, displayName(call, idOf));
    const apps = call.apps?.length > 0 ? call.apps : [call.to];
    for (const to of apps) {
      names.set(to, idOf(to));
      const id = `${from}\n${to}`;
      const link = links.get(id) ??
          {id, kind: call.kind, from, to, open: 0, perSecond: 0, failedPerSecond: 0, vias: new Set(), nodes: new Set()};
      // The distribution among a VIP's apps is unknown, so assume equal shares.
      link.open += call.open / apps.length;
      link.perSecond += call.per_second / apps.length;
      link.failedPerSecond += (call.failed_per_second ?? 0) / apps.length;
      link.vias.add(call.to);
      for (const node of call.nodes ?? []) link.nodes.add(node);
      links.set(id, link);
    }
  }
  return {names, links: [...links.values()].sort(byTraffic)};
}

/**
 * Selects the apps to show: some `broken` apps with their clients, then the previously shown apps (`before`), which
 * keeps the diagram stable, then the busiest.
 */
function pick({links}, before, broken) {
  const shown = new Set();
  const take = (wanted, most = kMaxApps) => {
    for (const {from, to} of links) {
      const more = [from, to].filter((key) => !shown.has(key));
      if (wanted(from, to) && shown.size + more.length <= most) more.forEach((key) => shown.add(key));
    }
  };
  take((_from, to) => broken.has(to), kMaxApps / 2);
  take((from, to) => before.has(from) && before.has(to));
  take(() => true);
  return shown;
}

/** Assigns columns so that each client is left of its services, ignoring links that would close a cycle. */
function columnsOf(keys, links) {
  const called = new Map([...keys].map(
      (key) => [key, links.filter((link) => link.from === key && link.to !== key).map((link) => link.to)]));
  const column = new Map(), open = new Set(), order = [];
  const visit = (key) => {
    if (column.has(key) || open.has(key)) return;
    open.add(key);
    called.get(key).forEach(visit);
    open.delete(key);
    column.set(key, 0);
    order.unshift(key);
  };
  // Start with the apps that have no clients.
  const isCalled = new Set([...called.values()].flat());
  [...keys].sort((a, b) => Number(isCalled.has(a)) - Number(isCalled.has(b))).forEach(visit);
  const place = new Map(order.map((key, i) => [key, i]));
  for (const key of order) {
    for (const to of called.get(key))
      if (place.get(to) > place.get(key)) column.set(to, Math.max(column.get(to), column.get(key) + 1));
  }
  // Move each client next to its nearest service, to keep the lines short.
  for (const key of [...order].reverse()) {
    const next = called.get(key).filter((to) => place.get(to) > place.get(key)).map((to) => column.get(to));
    if (next.length > 0) column.set(key, Math.min(...next) - 1);
  }
  return column;
}

/** Orders the boxes within their columns, and adds a bend wherever a line crosses a column. */
function arrange(boxes, lines) {
  const columns = [];
  const put = (item) => (columns[item.column] ??= []).push(item);
  boxes.forEach(put);
  for (const line of lines) {
    const [left, right] = line.from.column <= line.to.column ? [line.from, line.to] : [line.to, line.from];
    line.way = [left];
    for (let column = left.column + 1; column < right.column; ++column) {
      const bend = {column, bend: true, neighbors: []};
      put(bend);
      line.way.push(bend);
    }
    line.way.push(right);
    for (let i = 0; i + 1 < line.way.length; ++i) {
      line.way[i].neighbors.push(line.way[i + 1]);
      line.way[i + 1].neighbors.push(line.way[i]);
    }
  }
  const number = () => columns.forEach((column) => column.forEach((item, i) => {
    item.row = (i + 0.5) / column.length;
  }));
  number();
  for (let sweep = 0; sweep < kSweeps; ++sweep) {
    for (const column of sweep % 2 === 0 ? columns : [...columns].reverse()) {
      const middle = new Map(column.map((item) => {
        const rows = item.neighbors.filter((other) => other.column !== item.column).map((other) => other.row);
        return [item, rows.length > 0 ? rows.reduce((sum, row) => sum + row, 0) / rows.length : item.row];
      }));
      column.sort((a, b) => middle.get(a) - middle.get(b));
      column.forEach((item, i) => {
        item.row = (i + 0.5) / column.length;
      });
    }
  }
  return {columns, lines};
}

const box = (key, column) => ({id: `${column} ${key}`, key, column, neighbors: []});

/** Lays out the busiest apps and the links among them. `hidden` counts the omitted apps. */
export function overview(graph, before = new Set(), broken = new Set()) {
  const keys = pick(graph, before, broken);
  const links = graph.links.filter((link) => keys.has(link.from) && keys.has(link.to) && link.from !== link.to)
                    .slice(0, kMaxLines);
  const column = columnsOf(keys, links);
  const boxes = new Map([...keys].map((key) => [key, box(key, column.get(key))]));
  const lines = links.map((link) => ({link, from: boxes.get(link.from), to: boxes.get(link.to)}));
  return {...arrange([...boxes.values()], lines), keys, hidden: graph.names.size - keys.size};
}

/** Lays out one app with two levels of clients on its left and two levels of dependencies on its right. */
export function around(graph, chosen) {
  const boxes = [box(chosen, 2)], lines = [];
  let hidden = 0;
  const step = (column, side, near) => {
    const [own, other] = side === 'left' ? ['to', 'from'] : ['from', 'to'];
    const next = new Map();
    for (const link of graph.links) {
      const at = near.get(link[own]);
      if (!at || link[other] === link[own] || link[other] === chosen) continue;
      if (!next.has(link[other])) {
        if (next.size >= kMaxNeighbors) {
          ++hidden;
          continue;
        }
        next.set(link[other], box(link[other], column));
      }
      const end = next.get(link[other]);
      lines.push(side === 'left' ? {link, from: end, to: at} : {link, from: at, to: end});
    }
    boxes.push(...next.values());
    return next;
  };
  const middle = new Map([[chosen, boxes[0]]]);
  step(0, 'left', step(1, 'left', middle));
  step(4, 'right', step(3, 'right', middle));
  const first = Math.min(...boxes.map(({column}) => column));
  for (const one of boxes) one.column -= first;
  return {...arrange(boxes, lines), keys: new Set(boxes.map(({key}) => key)), hidden};
}

/** Returns the key of the service that matches `text` best, if its kMatch is at least `minimum`. */
export function findApp(graph, text, minimum = kMatch.part) {
  if (text.trim() === '') return undefined;
  const match = matcher(text), linksTo = Map.groupBy(graph.links, ({to}) => to);
  const vipsOf = (key) => (linksTo.get(key) ?? [])
                              .flatMap(({vias}) => [...vias])
                              .flatMap((via) => [via, via.replace(/\/\w+$/, ''), via.replace(/:\d+\/\w+$/, '')]);
  const ranked =
      [...graph.names].map(([key, id]) => ({key, rank: match([...appNames({id, name: key}), ...vipsOf(key)])}));
  return ranked.filter(({rank}) => rank >= minimum).sort((a, b) => b.rank - a.rank || (a.key < b.key ? -1 : 1))[0]?.key;
}

/** Returns the rate of the connections that reach a service (`side` is "to") or leave it ("from"). */
export function totalRate(graph, key, side) {
  // Policy verdicts count packets. A denied one does not arrive, and an audited one may also be a VIP connection.
  const isCounted = (link) => link[side] === key && link.kind !== 'denied' && link.kind !== 'audited';
  return graph.links.filter(isCounted).reduce((sum, link) => sum + link.perSecond, 0);
}
