// Derives the headline from the daemon's status. No DOM access.

import {count, duration, nodeState, someOf, words} from './model.js';

/** Adds the apps from /v1/apps?nodes=all that only other nodes' clients cannot reach to the summary in /v1/status. */
export function withClusterFailures(summary, apps) {
  if (!summary) return summary;
  const failing = new Map(summary.failing.map((app) => [app.id, app]));
  if (failing.size < summary.failed + summary.degraded) return summary;  // the list in the summary is truncated
  const isWorse = ({health}, local) => !local ||
      (health.status.state === 'failed' && health.status.reason !== local.health.status.reason &&
       local.health.status.state !== 'failed');
  for (const app of apps)
    if (Number.isFinite(app.health.since_seconds) && isWorse(app, failing.get(app.id))) failing.set(app.id, app);
  const withState = (state) => [...failing.values()].filter(({health}) => health.status.state === state);
  const failed = withState('failed'), degraded = withState('degraded');
  return {...summary, failed: failed.length, degraded: degraded.length, failing: [...failed, ...degraded]};
}

/** Returns "2 of 12 apps have failed, and 1 is degraded", or an empty string if no app fails. */
export function failingAppsTitle({total = 0, failed = 0, degraded = 0} = {}) {
  const verb = (number) => (number === 1 ? 'is' : 'are');
  const share = (number) => `${count(number)} of ${count(total)} ${total === 1 ? 'app' : 'apps'}`;
  if (failed === 0) return degraded === 0 ? '' : `${share(degraded)} ${verb(degraded)} degraded`;
  const others = degraded === 0 ? '' : `, and ${count(degraded)} ${verb(degraded)} degraded`;
  return `${share(failed)} ${failed === 1 ? 'has' : 'have'} failed${others}`;
}

/** The headlines of the problems that affect all apps on a node, or its knowledge of them. */
const kNodeFaults = new Map([
  ['address', 'This node has lost its address'],
  ['cut_off', 'This node is partitioned from the cluster'],
  ['kernel', 'Load balancing fails on this node'],
  ['self_test', 'Test traffic fails on this node'],
  ['dns', 'DNS fails on this node'],
  ['cluster_conflict', 'This node is in contact with another cluster'],
  ['gossip', 'This node cannot replicate the cluster state'],
  ['state_old', 'This node receives no updates from Mesos'],
  ['edge', 'The ingress fails on this node'],
]);

/** Returns the kind of the node's own fault, if any. An `edge` warning concerns only some apps. */
function nodeFault(problems) {
  const faults = problems.filter(({kind, level}) => kind !== 'edge' || level === 'bad');
  return [...kNodeFaults.keys()].find((kind) => faults.some((problem) => problem.kind === kind));
}

const detail = (text, since = '') => ({text, since});

const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * Returns the faults that `muster status` reports, but that are no problems yet. A fault must last for up to 30 s to
 * become a problem, and a restart of the daemon starts that time again.
 */
function earlyWarnings({waiting_for: causes = [], observation, agent, cluster}, problems) {
  const hasProblem = (...kinds) => problems.some(({kind}) => kinds.includes(kind));
  const warnings = causes.filter((cause) => !problems.some(({text}) => text === cause));
  const add = (text, ...kinds) => {
    if (text && !hasProblem(...kinds) && !warnings.some((warning) => warning.includes(text))) warnings.push(text);
  };
  add(observation?.last_error, 'state_old', 'no_state', 'cut_off');
  add(agent?.last_error, 'agent_silent');
  add(cluster?.recovering && 'the Mesos master is waiting for its agents to reregister', 'no_state');
  add(cluster?.held_tasks > 0 && `tasks that disappeared from Mesos are held: ${count(cluster.held_tasks)}`,
      'tasks_held');
  add(cluster?.unseen_agents > 0 && `Mesos agents that the master cannot reach: ${count(cluster.unseen_agents)}`,
      'agents_unseen');
  return warnings.map((text) => detail(sentence(text)));
}

/** Describes a healthy node, and the impairments that do not affect its health. */
function healthyDetails(status, nodes) {
  const parts = [];
  const from = status.observation ?? {};
  const publisher = (nodes ?? []).find((node) => node.publisher && !node.self);
  if (publisher)
    parts.push(`Cluster state from publisher ${nodeState(publisher).address}`);
  else
    parts.push(from.master ? `Cluster state from Mesos master ${from.master}` : 'Cluster state is complete');
  if (status.agent?.source === 'agent') parts.push(`local tasks from Mesos agent ${status.agent.agent}`);
  if (status.lb?.driver && status.lb.driver !== 'off') parts.push(`driver ${status.lb.driver}`);
  if (status.dns?.listen && status.dns.listen !== 'off')
    parts.push(`DNS on ${[].concat(status.dns.listen).join(', ')}`);
  const impaired = (status.impaired ?? []).map(({app, vip, reason}) => `${app || vip} (${words(reason)})`);
  return [detail(`${parts.join('; ')}.`), ...(impaired.length > 0 ? [detail(`Impaired: ${someOf(impaired)}`)] : [])];
}

/**
 * Returns the overall status and its reasons. `age` is that of the status in seconds, or null if there is none.
 * Elapsed time goes in `since`, so that `text` stays constant.
 */
export function health({status, nodes = null, isReachable = true, isCurrent = true, age = null}) {
  const lastResponse = age === null ? 'No response yet' : `Last response ${duration(age)} ago`;
  if (!isReachable) {
    const details =
        [detail('The kernel continues to balance connections with the last rules it received.', lastResponse)];
    return {level: 'bad', mark: '!', kind: 'unreachable', title: 'Daemon unreachable', details};
  }
  if (!isCurrent) {
    const details = [detail('Waiting for the current status.', lastResponse)];
    return {level: 'unknown', mark: '…', kind: 'stale', title: 'Status is out of date', details};
  }
  // The daemon determines the problems.
  const problems = Array.isArray(status.problems) ? status.problems : [];
  const found = problems.map(({kind, text, since_seconds: seconds}) => {
    const since = Number.isFinite(seconds) ? `for ${duration(seconds)}` : '';
    return {kind: String(kind), text: String(text), since};
  });
  if (!status.ready) {
    const reasons = (status.not_ready ?? []).map((reason) => detail(sentence(reason)));
    return {
      level: 'bad',
      mark: '!',
      kind: 'not_ready',
      title: 'Not ready',
      details: found.length > 0 ? found : reasons
    };
  }
  const appsTitle = failingAppsTitle(status.apps), warnings = earlyWarnings(status, problems);
  if (found.length > 0 || appsTitle) {
    const fault = nodeFault(problems);
    const bad = status.apps?.failed > 0 || problems.some((problem) => problem.level === 'bad');
    return {
      level: bad ? 'bad' : 'warn',
      mark: '!',
      kind: bad ? 'unhealthy' : 'degraded',
      nodeFault: fault,
      title: kNodeFaults.get(fault) || appsTitle || (bad ? 'Unhealthy' : 'Degraded'),
      details: [...found, ...warnings]
    };
  }
  if (warnings.length > 0) {
    const title = status.observation?.last_error ? kNodeFaults.get('state_old') : 'Not all checks have passed';
    return {level: 'warn', mark: '!', kind: 'waiting', title, details: warnings};
  }
  return {level: 'good', mark: '✓', kind: 'healthy', title: 'Healthy', details: healthyDetails(status, nodes)};
}
