// Task data for the task list.

import {words} from './model.js';

const kHealthTexts = new Map([['unchecked', 'no health check']]);

/** Returns the task's health, or the daemon's reason why it receives no connections. */
export function healthText(task) {
  if (task.health_reason) return String(task.health_reason);
  return task.reason === 'ok' ? kHealthTexts.get(task.health) ?? String(task.health) : words(task.reason);
}

/** TASK_RUNNING -> "running" */
export const taskState = (task) => String(task.state ?? '').replace(/^TASK_/, '').replaceAll('_', ' ').toLowerCase();

/** Sorts the tasks that are out of service first, then by app. */
export function sortTasks(tasks) {
  const key = (task) => `${Number(task.reason === 'ok')} ${task.app} ${task.id}`;
  return [...tasks].sort((a, b) => (key(a) < key(b) ? -1 : 1));
}
