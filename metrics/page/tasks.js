// Task data for the backend tables and the task list.

import {hostOf} from './place.js';

/** Describes the result of the last health check. */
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
 * Returns one row per backend with its task, followed by the VIP's tasks that have no backend. A local container's
 * backend is its own address instead of the task's endpoint, so it is matched by address.
 */
export function backendRows(backends, tasks, label) {
  const at = new Map();
  for (const task of tasks) {
    const ports = (task.ports ?? []).filter((port) => (port.vips ?? []).includes(label));
    for (const endpoint of ports.flatMap((port) => port.endpoints ?? [])) at.set(endpoint, task);
  }
  const unmatched = new Set(tasks);
  const claim = (task) => {
    unmatched.delete(task);
    return task;
  };
  const rows = backends.map((backend) => ({backend, task: claim(at.get(backend.endpoint))}));
  for (const row of rows.filter(({task}) => !task)) {
    row.task = claim([...unmatched].find((task) => (task.addresses ?? []).includes(hostOf(row.backend.endpoint))));
  }
  return [...rows, ...[...unmatched].map((task) => ({backend: null, task}))];
}

/** Sorts unhealthy tasks first, then by name. */
export function sortTasks(tasks) {
  const isHealthy = (task) => Number(task.state === 'TASK_RUNNING' && !task.host_down && !task.agent_unseen && (task.exclusion ?? 'none') === 'none' && task.health !== 'unhealthy' && task.health !== 'pending');
  const key = (task) => `${isHealthy(task)} ${task.name} ${task.id}`;
  return [...tasks].sort((a, b) => (key(a) < key(b) ? -1 : 1));
}
