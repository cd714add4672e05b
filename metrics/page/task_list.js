// Tables of tasks: those that are selected in the URL, and those that a filter finds by their ID.

import {byId, kPage, List, make, more, setText, setAttr, setWrappableText, wrappable} from './dom.js';
import {count} from './model.js';
import {isNarrowed, linkTo} from './place.js';
import {kTypingPause, refresh, showAgeIn, watch} from './polling.js';
import {healthText, sortTasks, taskState} from './tasks.js';

const kColumns = ['Task', 'App', 'Node', 'State', 'Health', 'VIPs'];
const kMaxFound = 20;
const kMinIdPart = 3;            // characters
const kSearchInterval = 10_000;  // ms; each request searches all tasks

const taskKey = (task) => `${task.framework_id} ${task.id}`;

function taskRow() {
  const cells = kColumns.map(() => make('td'));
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

const taskTable = (body) => make(
    'table', {class: 'lines tasks'},
    make('thead', {}, make('tr', {}, ...kColumns.map((title) => make('th', {scope: 'col'}, title)))), body);

export class TaskList {
  #limit = kPage;
  #tasks = null;
  constructor() {
    const body = make('tbody', {id: 'tasks-rows'});
    byId('tasks-scroll').append(taskTable(body));
    this.list = new List(body, taskRow);
    byId('tasks-more').addEventListener('click', () => {
      this.#limit += kPage;
      this.show(this.#tasks);
    });
  }

  /** Returns the API path of the tasks that `place` selects, or null if it selects none. */
  path(place) {
    if (!isNarrowed(place)) return null;
    const named = {node: place.node, app: place.app, id: place.task};
    return `/v1/tasks?${new URLSearchParams(Object.entries(named).filter(([, value]) => value))}`;
  }

  /** Switches to a new selection; see place.js. */
  go(place) {
    this.#limit = kPage;
    const {node, app, task} = place;
    byId('tasks-section').hidden = !isNarrowed(place);
    setText(byId('tasks-what'), [
      task && `Task ${task}`, app && `${task ? 'of' : 'Tasks of'} ${app}`,
      node && `${task || app ? 'on' : 'Tasks on'} ${node}`
    ].filter(Boolean).join(' '));
    if (isNarrowed(place)) byId('tasks').focus();
  }

  /** `tasks` is null while loading. */
  show(tasks) {
    this.#tasks = tasks;
    const rows = sortTasks(tasks ?? []);
    this.list.show(rows.slice(0, this.#limit), taskKey);
    setText(byId('tasks-count'), tasks ? count(rows.length) : '');
    byId('tasks-scroll').hidden = rows.length === 0;
    const empty = byId('tasks-empty');
    empty.hidden = rows.length > 0;
    setText(empty, tasks ? 'No matching tasks.' : 'Loading tasks…');
    more(byId('tasks-more'), rows.length - this.#limit);
  }
}

/** Shows the tasks whose ID contains a filter's text. The daemon searches, because the page has no list of tasks. */
export class TaskSearch {
  #wanted = '';
  #path = null;
  #typing = null;

  /** The results follow the element `anchor`. */
  constructor(anchor) {
    const caption = make('span'), heading = make('p', {class: 'empty'}, caption), body = make('tbody');
    const table = make('div', {class: 'scroll', tabindex: '0', role: 'group', 'aria-label': 'Tasks'}, taskTable(body));
    const results = make('div', {class: 'found-tasks', hidden: ''}, heading, table), list = new List(body, taskRow);
    anchor.after(results);
    const source = watch({
      path: () => this.#path,
      interval: kSearchInterval,
      show(tasks) {
        const rows = sortTasks(tasks ?? []), isCut = rows.length > kMaxFound;
        results.hidden = rows.length === 0 && !source.hasFailed;
        table.hidden = rows.length === 0;
        setText(caption, `${isCut ? `The first ${kMaxFound} tasks` : 'Tasks'} whose ID contains this text`);
        list.show(rows.slice(0, kMaxFound), taskKey);
      }
    });
    showAgeIn(heading, () => source, results);
  }

  /** Pass the text of a filter that matches nothing else, and otherwise an empty string. */
  find(text) {
    const part = text.trim(), wanted = part.length >= kMinIdPart ? part : '';
    if (wanted === this.#wanted) return;
    this.#wanted = wanted;
    this.#path = null;
    clearTimeout(this.#typing);
    if (wanted === '') return;
    this.#typing = setTimeout(() => {
      this.#path = `/v1/tasks?contains=${encodeURIComponent(wanted)}&limit=${kMaxFound + 1}`;
      refresh();
    }, kTypingPause);
  }
}
