// The failed and degraded apps, at the top of the page: each with its cause, its age and its affected clients.

import {byId, List, make, setAttr, setText, setTextWithCode, wrappable} from './dom.js';
import {count, duration, levelOf, someOf, withHostNames} from './model.js';
import {linkTo} from './place.js';

const kMaxFailing = 5;  // the list of apps has the others
const kMaxCallers = 4;

/** "Affects /shop, /cart. 120 refused." Refusals have no total, because successful connections are not counted. */
function impactOf({callers = [], facts = [], failed_attempts: failed, total_attempts: total}) {
  if (callers.length === 0) return '';
  const refused = facts.reduce((sum, fact) => sum + (fact.kind === 'refused' ? fact.failed : 0), 0);
  const refusals = refused > 0 ? ` ${count(refused)} refused.` : '';
  const requests = failed > refused ? ` ${count(failed - refused)} of ${count(total - refused)} requests failed.` : '';
  return `Affects ${someOf(callers, kMaxCallers)}.${refusals}${requests}`;
}

const rows = new List(byId('failing-apps'), ({id}) => {
  const dot = make('span', {class: 'dot', 'aria-hidden': 'true'}), state = make('b'), since = make('small');
  const cause = make('p', {class: 'cause'}), impact = make('p', {class: 'impact'});
  const name = make('a', {href: linkTo({app: id})}, ...wrappable(id));
  return {
    element: make('li', {}, dot, make('div', {}, make('p', {}, name, ' ', state, since), cause, impact)),
    update({health, nodes}) {
      const level = levelOf(health.status.state);
      setAttr(dot, 'data-state', level);
      setAttr(state, 'data-state', level);
      setText(state, String(health.status.state));
      setText(
          since, ` for ${duration(health.since_seconds)}, ${count(health.usable)} of ${count(health.wanted)} usable`);
      setTextWithCode(cause, withHostNames(health.status.cause, nodes));
      setText(impact, withHostNames(impactOf(health), nodes));
    },
  };
});

/** `failing` is from /v1/status. `apps` is from /v1/apps?nodes=all, which adds the clients on other nodes. */
export function showFailingApps(failing, apps, nodes, nodeFault) {
  // A fault of the node comes first, and replaces the rows of the apps that it affects.
  const list = byId('failing-apps'), details = byId('health-details');
  const [first, second] = nodeFault ? [details, list] : [list, details];
  if (first.nextElementSibling !== second) first.after(second);
  const shown = new Map();
  for (const {id, health} of failing) {
    if (shown.size === kMaxFailing) break;
    if (health.status.reason === nodeFault) continue;
    const cluster = apps.find((app) => app.id === id)?.health;
    const {callers, facts, failed_attempts, total_attempts} =
        cluster?.failed_attempts > health.failed_attempts ? cluster : health;
    shown.set(id, {id, nodes, health: {...health, callers, facts, failed_attempts, total_attempts}});
  }
  rows.show([...shown.values()], ({id}) => id);
}
