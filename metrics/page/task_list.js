// The tasks that a link names: those of a node or an app, or a single one.

import {by, kPage, List, make, more, say, set, setWrappableText, wrappable} from './dom.js';
import {count} from './model.js';
import {isNarrowed, linkTo} from './place.js';
import {healthText, sortTasks, taskState} from './tasks.js';

function taskRow() {
  const cells = ['Task', 'App', 'Node', 'State', 'Last health check', 'VIPs'].map(() => make('td'));
  const links = cells.slice(0, 3).map((cell) => cell.appendChild(make('a')));
  return {
    element: make('tr', {}, ...cells),
    update(task) {
      const node = (task.agent_addresses ?? [])[0];
      const places = [[task.id, {task: task.id}], [task.name, {app: task.name}], [node ?? task.agent_id, {node: node ?? task.agent_id}]];
      places.forEach(([text, place], i) => {
        (place.node ? say : setWrappableText)(links[i], String(text));
        set(links[i], 'href', linkTo(place));
      });
      say(cells[3], taskState(task));
      say(cells[4], healthText(task));
      const vips = [...new Set((task.ports ?? []).flatMap((port) => port.vips ?? []))];
      if (cells[5].textContent !== vips.map((vip) => `${vip} `).join('')) cells[5].replaceChildren(...vips.flatMap((vip) => [make('a', {href: linkTo({vip})}, ...wrappable(vip)), ' ']));
    },
  };
}

export class TaskList {
  #limit = kPage;
  #tasks = null;
  #place = {};
  constructor() {
    this.list = new List(by('tasks-rows'), taskRow, by('tasks'));
    by('tasks-more').addEventListener('click', () => { this.#limit += kPage; this.show(this.#tasks); });
  }

  /** Where the daemon has the tasks; null: no link names any. */
  path() {
    if (!isNarrowed(this.#place)) return null;
    const named = {node: this.#place.node, app: this.#place.app, id: this.#place.task};
    return `/v1/tasks?${new URLSearchParams(Object.entries(named).filter(([, value]) => value))}`;
  }

  /** True: the page now shows other tasks than before. */
  go(place) {
    this.#place = place;
    this.#limit = kPage;
    const {node, app, task} = place;
    by('tasks-section').hidden = !isNarrowed(place);
    say(by('tasks-what'), [task && `Task ${task}`, app && `${task ? 'of' : 'Tasks of'} ${app}`, node && `${task || app ? 'on' : 'Tasks on'} ${node}`].filter(Boolean).join(' '));
    this.show(null);
    if (isNarrowed(place)) by('tasks').focus();
  }

  /** null: not known yet. */
  show(tasks) {
    this.#tasks = tasks;
    const rows = sortTasks(tasks ?? []);
    this.list.show(rows.slice(0, this.#limit), (task) => `${task.framework_id} ${task.id}`);
    say(by('tasks-count'), tasks ? count(rows.length) : '');
    by('tasks-scroll').hidden = rows.length === 0;
    const empty = by('tasks-empty');
    empty.hidden = rows.length > 0;
    say(empty, tasks ? 'No matching tasks.' : 'Loading tasks…');
    more(by('tasks-more'), rows.length - this.#limit);
  }
}
