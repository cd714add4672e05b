// The DNS lookup.

import {byId, make, setText} from './dom.js';
import {dnsQuery, matcher} from './names.js';
import {kTypingPause, refresh, showAgeIn, watch} from './polling.js';
import {TaskSearch} from './task_list.js';
import {bindInput} from './view_state.js';

const kMaxRecords = 100;
const kLookupInterval = 30_000;  // ms; each request searches all records

const input = byId('lookup-name'), taskSearch = new TaskSearch(byId('lookup-note'));
let text = '', typing = null, shownRecords = '';

/** Returns a cell in which a long name wraps after its dots. */
function dotted(name) {
  const parts = String(name).split(/(?<=\.)/);
  return make('td', {class: 'mono'}, ...parts.flatMap((part) => [part, make('wbr')]));
}

function noteOf(response, hasFailed) {
  if (text === '') return 'Enter a full or partial DNS name.';
  if (response === null) return hasFailed ? 'Lookup failed: the daemon did not return a result.' : 'Searching…';
  const {length} = response.records;
  if (length === 0)
    return 'No matching records in the cluster zones. Queries for other zones are forwarded to the upstream servers.';
  const more = ` Only the first ${kMaxRecords} are shown. Enter more of the name to narrow the search.`;
  return `${length} ${length === 1 ? 'record' : 'records'}.${response.more ? more : ''}`;
}

function show(response, hasFailed) {
  const match = matcher(dnsQuery(text)), rank = ({name}) => match([name.replace(/\.$/, '')]);
  const records = (response?.records ?? []).toSorted((a, b) => rank(b) - rank(a));
  setText(byId('lookup-note'), noteOf(response, hasFailed));
  taskSearch.find(response !== null && records.length === 0 ? text : '');
  byId('lookup-scroll').hidden = records.length === 0;
  if (shownRecords === JSON.stringify(records)) return;  // keeps the text selection
  shownRecords = JSON.stringify(records);
  byId('lookup-rows')
      .replaceChildren(...records.map(
          ({name, type, data}) => make('tr', {}, dotted(name), make('td', {}, String(type)), dotted(data))));
}

/** `revision()` changes with the DNS records. */
export function startLookup(revision) {
  const records = watch({
    path: () =>
        (text === '' ? null : `/v1/records?contains=${encodeURIComponent(dnsQuery(text))}&limit=${kMaxRecords}`),
    interval: kLookupInterval,
    revision,
    show: (response) => show(response, records.hasFailed)
  });
  showAgeIn(byId('lookup'), () => records);
  const search = () => {
    clearTimeout(typing);
    text = input.value.trim();
    records.expire();
    refresh();
  };
  bindInput(input, 'dns', () => {
    clearTimeout(typing);
    typing = setTimeout(search, kTypingPause);
  });
  byId('lookup-form').addEventListener('submit', (event) => {
    event.preventDefault();
    search();
  });
  text = input.value.trim();
}
