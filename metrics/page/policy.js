// The network policy section, with the facts of `muster policy`. Shown only while policy is on.

import {byId, kPage, List, make, more, setText, setAttr} from './dom.js';
import {count, duration, someOf, unheardText} from './model.js';
import {linkTo} from './place.js';

const kMaxDenials = 20;

export function denialText({from, source, to, port, protocol, enforced, kind, last_seconds: age}) {
  const verdict = `${enforced ? 'Denied' : 'Would deny'}${kind === 'egress' ? ' egress from' : ''}`;
  const group = kind === 'probe' ? 'muster\'s probe' : source;
  return `${verdict} ${from}${group ? ` (${group})` : ''} to ${to} on port ${port}/${protocol}, ${duration(age)} ago`;
}

const apps = new List(byId('policy-rows'), () => {
  const link = make('a'), cells = [make('td', {}, link), make('td'), make('td'), make('td')];
  return {
    element: make('tr', {}, ...cells),
    update({app, group, allow, mode}) {
      setText(link, app);
      setAttr(link, 'href', linkTo({app}));
      [group || '–', mode, allow].forEach((text, i) => setText(cells[i + 1], String(text)));
    },
  };
});

const notes = new List(byId('policy-notes'), () => {
  const element = make('li');
  return {
    element,
    update({text, kind}) {
      setText(element, text);
      setAttr(element, 'data-kind', kind);
    }
  };
});

/** Returns the notes above the table. The gaps in the protection and in the data come first. */
function notesOf({problems = [], unprotected = [], unheard = [], truncated, nodes = [], denied = []}, idOf) {
  const note = (kind, text) => ({kind, text, key: text});
  const found = problems.map((text) => note('problem', text));
  if (unprotected.length > 0) found.push(note('unprotected', `Unprotected: ${someOf(unprotected.map(idOf))}`));
  found.push(...unheard.map((node) => note('incomplete', `Incomplete: ${unheardText(node)}`)));
  if (truncated) found.push(note('incomplete', 'Incomplete: there were too many callers or ports to record.'));
  const modes = Map.groupBy(nodes, ({mode}) => mode);
  for (const [mode, members] of modes.size > 1 ? modes : [])
    found.push(note('mode', `Mode ${mode} on ${someOf(members.map(({node}) => node))}`));
  for (const denial of denied.slice(0, kMaxDenials)) {
    found.push({
      kind: denial.enforced ? 'denied' : 'audited',
      text: denialText({...denial, from: idOf(denial.from), to: idOf(denial.to)}),
      key: JSON.stringify({...denial, packets: 0, last_seconds: 0})
    });
  }
  if (denied.length > kMaxDenials)
    found.push(
        note('more', `${count(denied.length - kMaxDenials)} more denials. Run "muster policy" for the full list.`));
  return found;
}

let limit = kPage, latest = [];
byId('policy-more').addEventListener('click', () => {
  limit += kPage;
  showPolicy(...latest);
});

/** `policy` is from /v1/policy. `idOf` translates an app's name to its ID. */
export function showPolicy(policy, idOf) {
  latest = [policy, idOf];
  const unprotected = new Set(policy.unprotected);
  const modeOf = ({app, enforced}) => (!enforced ? 'audit' : unprotected.has(app) ? 'partial' : 'enforce');
  const rows = (policy.apps ?? []).map((row) => ({...row, app: idOf(row.app), mode: modeOf(row)}));
  apps.show(rows.slice(0, limit), ({app, group, allow, mode}) => `${app} ${group} ${allow} ${mode}`);
  setText(byId('policy-count'), count(rows.length));
  byId('policy-scroll').hidden = rows.length === 0;
  const where = policy.unheard?.length > 0 ? ' on the nodes that responded' : '';
  setText(byId('policy-empty'), rows.length === 0 ? `No running container${where} has a MUSTER_GROUP.` : '');
  more(byId('policy-more'), rows.length - limit);
  notes.show(notesOf(policy, idOf), ({key}) => key);
}
