// The list of nodes. Each node links to its tasks.

import {byId, kPage, List, make, more, setText, setAttr, setWrappableText} from './dom.js';
import {count, nodeHost, expectedNodes, pickNodes} from './model.js';
import {linkTo} from './place.js';
import {TaskSearch} from './task_list.js';
import {bindInput} from './view_state.js';

function nodeRow() {
  const dot = make('span', {class: 'dot', role: 'img'}), address = make('a', {class: 'mono'}), note = make('small');
  const element = make('li', {}, dot, make('div', {}, address, note));
  return {
    element,
    update({node, state, named}) {
      setAttr(dot, 'data-state', state.state);
      setAttr(dot, 'aria-label', String(node.status));
      setAttr(address, 'href', linkTo({node: nodeHost(node)}));
      (state.name ? setWrappableText : setText)(address, state.name || state.address);
      setText(note, [state.name && state.address, state.text].filter(Boolean).join(', '));
      note.hidden = note.textContent === '';
      element.classList.toggle('named', named);
      setAttr(element, 'title', [
        `id ${node.id}`, node.agent && `agent ${node.agent}`, node.version && `version ${node.version}`,
        (node.endpoints ?? []).join(', ')
      ].filter(Boolean).join('\n'));
    },
  };
}

export class Nodes {
  #limit = kPage;
  #taskSearch = new TaskSearch(byId('nodes-empty'));
  constructor() {
    this.list = new List(byId('nodes-list'), nodeRow);
    byId('nodes-more').addEventListener('click', () => {
      this.#limit += kPage;
      this.show(this.nodes);
    });
    bindInput(byId('nodes-filter'), 'nodes', () => {
      this.#limit = kPage;
      this.show(this.nodes);
    });
  }

  /** `nodes` is null if gossip is disabled. */
  show(nodes, place = this.place) {
    this.nodes = nodes;
    this.place = place;
    const rows = pickNodes(nodes ?? [], {filter: byId('nodes-filter').value, place});
    this.list.show(rows.slice(0, this.#limit), (row) => row.node.id);
    const wanted = expectedNodes(nodes ?? []), alive = wanted.filter((node) => node.status === 'alive').length;
    setText(
        byId('nodes-count'),
        nodes ? (alive === wanted.length ? count(alive) : `${count(alive)} of ${count(wanted.length)} alive`) : '');
    byId('nodes-find').hidden = !nodes?.length;
    const empty = byId('nodes-empty');
    empty.hidden = rows.length > 0;
    setAttr(empty, 'data-reason', !nodes ? 'gossip_disabled' : 'no_match');
    setText(
        empty,
        !nodes ? 'Gossip is disabled. This daemon connects to Mesos directly and does not track other nodes.' :
            nodes.length > 0 ? 'No node matches the filter.' :
                               'No other nodes have been discovered.');
    this.#taskSearch.find(rows.length === 0 ? byId('nodes-filter').value : '');
    more(byId('nodes-more'), rows.length - this.#limit);
  }
}
