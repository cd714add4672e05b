// The overlay networks section. Loaded only on a node that has overlay networks.

import {byId, kPage, List, make, more, setText, setAttr} from './dom.js';
import {count} from './model.js';
import {hostOf} from './place.js';

/** Returns a node's state as `muster networks` reports it, and whether it is a problem. */
function stateOf(node, own, downHosts) {
  if (node.differs) return {kind: 'differs', text: 'configuration mismatch', bad: true};
  if (node.address === own) return {kind: 'self', text: 'this node', bad: false};
  if (downHosts.has(node.address)) return {kind: 'host_down', text: 'host down', bad: true};
  if (!node.takes_part) return {kind: 'daemon_down', text: 'daemon unreachable; routes are kept', bad: true};
  if (node.unresponsive) return {kind: 'unresponsive', text: 'no response through the tunnel', bad: true};
  if (node.full_sized === false) return {kind: 'mtu_too_small', text: 'path MTU too small', bad: true};
  return node.full_sized ? {kind: 'ok', text: 'reachable', bad: false} :
                           {kind: 'probing', text: 'MTU probe pending', bad: false};
}

/** Describes the path to a node. Only a node with direct routing reports one. */
function pathOf({path}) {
  if (!path) return '';
  return path.type === 'direct' ? '; direct route' : `; ${path.type}: ${path.detail}`;
}

/** Returns one row per node and network, problems first. */
function rowsOf(answer, members) {
  const downHosts = new Set(
      members.filter(({status}) => status === 'host_down').flatMap(({endpoints = []}) => endpoints.map(hostOf)));
  const rows = (answer.networks ??
                []).flatMap((network) => (network.nodes ?? []).map((node) => ({
                                                                     key: `${network.name} ${node.address}`,
                                                                     network: String(network.name),
                                                                     node: String(node.address),
                                                                     subnets: (node.subnets ?? []).join(', '),
                                                                     used: node.used,
                                                                     mtu: node.mtu,
                                                                     state: stateOf(node, answer.address, downHosts),
                                                                     path: pathOf(node),
                                                                   })));
  return rows.sort((a, b) => Number(b.state.bad) - Number(a.state.bad));
}

/** Describes the live nodes that do not participate. */
function absentOf({without = []}) {
  return without.length > 0 ? `Nodes without an overlay network: ${without.join(', ')}` : '';
}

function nodeRow() {
  const cells = ['', '', '', 'num', 'num', ''].map((name) => make('td', {class: name}));
  return {
    element: make('tr', {}, ...cells),
    update({network, node, subnets, used, mtu, state, path}) {
      [network, node, subnets || 'none yet', count(used), mtu > 0 ? count(mtu) : '', state.text + path].forEach(
          (text, i) => setText(cells[i], text));
      setAttr(cells[5], 'data-kind', state.kind);
      setAttr(cells[5], 'class', state.bad ? 'state-drain' : '');
    },
  };
}

const nodes = new List(byId('networks-rows'), nodeRow);
let limit = kPage, last = {}, lastMembers = [];
byId('networks-more').addEventListener('click', () => {
  limit += kPage;
  showNetworks(last, lastMembers);
});

/** `members` is the list from /v1/nodes, which distinguishes a dead host from a stopped daemon. */
export function showNetworks(answer, members) {
  last = answer;
  lastMembers = members;
  const rows = rowsOf(answer, members), absent = absentOf(answer);
  nodes.show(rows.slice(0, limit), (row) => row.key);
  setText(byId('networks-count'), count((answer.networks ?? []).length));
  byId('networks-absent').hidden = absent === '';
  setText(byId('networks-absent'), absent);
  more(byId('networks-more'), rows.length - limit);
}
