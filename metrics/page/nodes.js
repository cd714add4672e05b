// The list of nodes. Each leads to what runs on it.

import {by, kPage, List, make, more, say, set} from './dom.js';
import {count, nodeHost, nodesWanted, pickNodes} from './model.js';
import {linkTo} from './place.js';

function nodeRow() {
  const dot = make('span', {class: 'dot', role: 'img'}), address = make('a', {class: 'mono'}), said = make('small');
  const element = make('li', {}, dot, make('div', {}, address, said));
  return {
    element,
    update({node, state, named}) {
      set(dot, 'data-state', state.state);
      set(dot, 'aria-label', String(node.status));
      set(address, 'href', linkTo({node: nodeHost(node)}));
      say(address, state.address);
      say(said, state.text);
      said.hidden = state.text === '';
      element.classList.toggle('named', named);
      set(element, 'title', [`id ${node.id}`, node.agent && `agent ${node.agent}`, node.version && `version ${node.version}`,
        (node.endpoints ?? []).join(', ')].filter(Boolean).join('\n'));
    },
  };
}

export class Nodes {
  #limit = kPage;
  constructor() {
    this.list = new List(by('nodes-list'), nodeRow, by('nodes'));
    by('nodes-more').addEventListener('click', () => { this.#limit += kPage; this.show(this.nodes); });
    by('nodes-filter').addEventListener('input', () => { this.#limit = kPage; this.show(this.nodes); });
  }

  /** null: the daemon has no such list. */
  show(nodes, place = this.place) {
    this.nodes = nodes;
    this.place = place;
    const rows = pickNodes(nodes ?? [], {filter: by('nodes-filter').value, place});
    this.list.show(rows.slice(0, this.#limit), (row) => row.node.id);
    const wanted = nodesWanted(nodes ?? []), alive = wanted.filter((node) => node.status === 'alive').length;
    say(by('nodes-count'), nodes ? (alive === wanted.length ? count(alive) : `${count(alive)} of ${count(wanted.length)} alive`) : '');
    by('nodes-find').hidden = !nodes?.length;
    const empty = by('nodes-empty');
    empty.hidden = rows.length > 0;
    set(empty, 'data-reason', !nodes ? 'gossip_disabled' : 'no_match');
    say(empty, !nodes ? 'Gossip is disabled. This daemon connects to Mesos directly and does not track other nodes.'
      : nodes.length > 0 ? 'No node matches the filter.' : 'No other nodes have been discovered.');
    more(by('nodes-more'), rows.length - this.#limit);
  }
}
