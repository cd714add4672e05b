// The list of tasks for the node, app or task that is selected in the URL.

import {byId, kPage, List, make, more, setText, setAttr, setWrappableText, wrappable} from './dom.js';
import {count} from './model.js';
import {isNarrowed, linkTo} from './place.js';
import {healthText, sortTasks, taskState} from './tasks.js';

function taskRow() {
  const cells = ['Task', 'App', 'Node', 'State', 'Health', 'VIPs'].map(() => make('td'));
  const links = cells.slice(0, 3).map((cell) => cell.appendChild(make('a')));
  return {
    element: make('tr', {}, ...cells),
    update(task) {
      const node = (task.agent_addresses ?? [])[0];
      const places = [
        [task.id, {task: task.id}], [task.app, {app: task.app}], [node ?? task.agent_id, {node: node ?? task.agent_id}]
      ];
      places.forEach(([text, place], i) => {
        (place.node ? setText : setWrappableText)(links[i], String(text));
        setAttr(links[i], 'href', linkTo(place));
      });
      setText(cells[3], taskState(task));
      setText(cells[4], healthText(task));
      const vips = [...new Set((task.ports ?? []).flatMap((port) => port.vips ?? []))];
      if (cells[5].textContent !== vips.map((vip) => `${vip} `).join(''))
        cells[5].replaceChildren(...vips.flatMap((vip) => [make('a', {href: linkTo({vip})}, ...wrappable(vip)), ' ']));
    },
  };
}

export class TaskList {
  #limit = kPage;
  #tasks = null;
  #place = {};
  constructor() {
    this.list = new List(byId('tasks-rows'), taskRow, byId('tasks'));
    byId('tasks-more').addEventListener('click', () => {
      this.#limit += kPage;
      this.show(this.#tasks);
    });
  }

  /** Returns the API path of the selected tasks, or null if nothing is selected. */
  path() {
    if (!isNarrowed(this.#place)) return null;
    const named = {node: this.#place.node, app: this.#place.app, id: this.#place.task};
    return `/v1/tasks?${new URLSearchParams(Object.entries(named).filter(([, value]) => value))}`;
  }

  /** Switches to a new selection; see place.js. */
  go(place) {
    this.#place = place;
    this.#limit = kPage;
    const {node, app, task} = place;
    byId('tasks-section').hidden = !isNarrowed(place);
    setText(byId('tasks-what'), [
      task && `Task ${task}`, app && `${task ? 'of' : 'Tasks of'} ${app}`,
      node && `${task || app ? 'on' : 'Tasks on'} ${node}`
    ].filter(Boolean).join(' '));
    this.show(null);
    if (isNarrowed(place)) byId('tasks').focus();
  }

  /** `tasks` is null while loading. */
  show(tasks) {
    this.#tasks = tasks;
    const rows = sortTasks(tasks ?? []);
    this.list.show(rows.slice(0, this.#limit), (task) => `${task.framework_id} ${task.id}`);
    setText(byId('tasks-count'), tasks ? count(rows.length) : '');
    byId('tasks-scroll').hidden = rows.length === 0;
    const empty = byId('tasks-empty');
    empty.hidden = rows.length > 0;
    setText(empty, tasks ? 'No matching tasks.' : 'Loading tasks…');
    more(byId('tasks-more'), rows.length - this.#limit);
  }
}
