// The network policy section. Shown only while policy is on.

import {byId, kPage, List, make, setText, setAttr} from './dom.js';
import {count, duration} from './model.js';
import {linkTo} from './place.js';

export const denialText = ({from, source, to, port, protocol, enforced, last_seconds: age}) => `${enforced ? 'Denied' : 'Would deny'} ${from}${source ? ` (${source})` : ''} to ${to} on port ${port}/${protocol}, ${duration(age)} ago`;

const apps = new List(byId('policy-rows'), () => {
  const link = make('a'), cells = [make('td', {}, link), make('td'), make('td'), make('td')];
  return {
    element: make('tr', {}, ...cells),
    update({app, group, allow, enforced}) {
      setText(link, app);
      setAttr(link, 'href', linkTo({app}));
      [group, enforced ? 'enforce' : 'audit', allow].forEach((text, i) => setText(cells[i + 1], String(text)));
    },
  };
}, byId('policy'));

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

/** `policy` is from /v1/policy. `idOf` translates an app's name to its ID. */
export function showPolicy(policy, idOf) {
  const rows = (policy.apps ?? []).map((row) => ({...row, app: idOf(row.app)}));
  apps.show(rows.slice(0, kPage), ({app, group, allow, enforced}) => `${app} ${group} ${allow} ${enforced}`);
  setText(byId('policy-count'), count(rows.length));
  byId('policy-scroll').hidden = rows.length === 0;
  setText(
      byId('policy-empty'),
      rows.length === 0       ? 'No running container has a MUSTER_GROUP.' :
          rows.length > kPage ? 'Run "muster policy" for the full list.' :
                                '');
  const kMaxNotes = 20;
  notes.show(
      [
        ...(policy.problems ?? []).map((text) => ({text, key: text, kind: 'problem'})),
        ...(policy.denied ?? [])
            .map((denial) => ({
                   text: denialText({...denial, from: idOf(denial.from), to: idOf(denial.to)}),
                   key: JSON.stringify(
                       [denial.from, denial.source, denial.to, denial.port, denial.protocol, denial.enforced]),
                   kind: denial.enforced ? 'denied' : 'audited'
                 })),
      ].slice(0, kMaxNotes),
      ({key}) => key);
}
