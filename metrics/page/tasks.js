// What tasks say of themselves: beside a VIP's backends, and in the list of a node, an app or one task.

import {hostOf} from './place.js';

/** What the last health check said, as far as the state has it. */
export function healthText(task, backend = {}) {
  const reason = backend.health_reason || task?.health_reason;
  if (typeof reason === 'string' && reason !== '') return reason;
  if (!task) return '–';
  if (task.agent_unseen) return 'unknown (Mesos agent unreachable)';
  if (task.host_down) return 'unknown (host down)';
  const known = {healthy: 'healthy', unhealthy: 'unhealthy', pending: 'pending', unchecked: 'no health check'};
  return known[task.health] ?? String(task.health ?? '–');
}

/** TASK_RUNNING -> "running" */
export const taskState = (task) => String(task.state ?? '').replace(/^TASK_/, '').replaceAll('_', ' ').toLowerCase();

/**
 * A row for each backend with its task, then one for each task that ought to be a backend and is none.
 * A container of this very node is reached at its own address, where the others have the node's.
 */
export function backendRows(backends, tasks, label) {
  const at = new Map();
  for (const task of tasks) {
    const ports = (task.ports ?? []).filter((port) => (port.vips ?? []).includes(label));
    for (const endpoint of ports.flatMap((port) => port.endpoints ?? [])) at.set(endpoint, task);
  }
  const left = new Set(tasks);
  const claim = (task) => {
    left.delete(task);
    return task;
  };
  const rows = backends.map((backend) => ({backend, task: claim(at.get(backend.endpoint))}));
  for (const row of rows.filter(({task}) => !task)) {
    row.task = claim([...left].find((task) => (task.addresses ?? []).includes(hostOf(row.backend.endpoint))));
  }
  return [...rows, ...[...left].map((task) => ({backend: null, task}))];
}

/** By name, those with trouble first. */
export function sortTasks(tasks) {
  const fit = (task) => Number(task.state === 'TASK_RUNNING' && !task.host_down && !task.agent_unseen && (task.exclusion ?? 'none') === 'none' && task.health !== 'unhealthy' && task.health !== 'pending');
  const key = (task) => `${fit(task)} ${task.name} ${task.id}`;
  return [...tasks].sort((a, b) => (key(a) < key(b) ? -1 : 1));
}
