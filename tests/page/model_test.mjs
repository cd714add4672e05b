// Tests of the page's logic that need no browser.

import assert from 'node:assert/strict';
import {readFileSync, writeFileSync} from 'node:fs';
import {test} from 'node:test';

import {AppRecords, namesToRefresh} from '../../metrics/page/app_records.js';
import {VipFeed} from '../../metrics/page/feed.js';
import {health} from '../../metrics/page/health.js';
import {backendText, nodeHost, nodeState, pickNodes, pickVips, vipState} from '../../metrics/page/model.js';
import {linkTo, readPlace} from '../../metrics/page/place.js';
import {kRunbookSections} from '../../metrics/page/problems.js';
import {Rates, totals, vipKey} from '../../metrics/page/rates.js';
import {freshness, Source} from '../../metrics/page/source.js';
import {healthText, sortTasks} from '../../metrics/page/tasks.js';
import {appRow, incrementalVips, node, status, task, vip} from './samples.mjs';

test('requests back off for a slow daemon, but not after one stall or a failure', async (t) => {
  t.mock.timers.enable({apis: ['Date'], now: 0});
  let took = 0;
  const source = new Source({path: () => '/', load: async () => {
    if (took === null) throw new Error('refused');
    t.mock.timers.tick(took);
  }});
  for (const [duration, pause] of [[10, 2000], [6000, 2000], [10, 2000], [1000, 2000], [1000, 10_000], [14_000, 10_000], [14_000, 30_000], [null, 2000]]) {
    took = duration;
    source.expire();
    await source.refresh();
    assert.equal(source.pause, pause, `after ${duration} ms`);
  }
});

test('a change starts a request early only if the request is cheap', async (t) => {
  t.mock.timers.enable({apis: ['Date'], now: 0});
  for (const [took, most, least] of [[5, 61, 50], [500, 5, 3]]) {
    let requests = 0;
    const source = new Source({path: () => '/', interval: 20_000, revision: Date.now, load: async () => {
      ++requests;
      t.mock.timers.tick(took);
    }});
    for (const end = Date.now() + 60_000; Date.now() < end; t.mock.timers.tick(100)) await source.refresh();
    assert.ok(requests >= least && requests <= most, `${requests} requests of ${took} ms`);
  }
});

test('data is current for two polls, and stale once its refresh is late or has failed', () => {
  const stateAt = (now, more = {}, isReachable = true) => freshness({receivedAt: 0, hasFailed: false, pause: 20_000, cost: 0, ...more}, now, isReachable).state;
  assert.deepEqual([4000, 5000, 24_000, 25_000, -600_000].map((now) => stateAt(now)), ['current', 'aging', 'aging', 'stale', 'stale']);
  assert.deepEqual([stateAt(0, {hasFailed: true}), stateAt(0, {}, false), stateAt(0, {receivedAt: null})], ['stale', 'stale', 'loading']);
});

test('a refresh by name replaces, removes and keeps the right apps', () => {
  const apps = new AppRecords();
  apps.replaceAll([appRow('/a', 'a', 1), appRow('/gone', 'gone', 1), appRow('/down', 'down', 0), appRow('/other', 'other', 1)]);
  apps.replaceNamed(['a', 'gone', 'down'], [appRow('/a', 'a', 2)]);
  assert.deepEqual(apps.rows.map(({id, tasks}) => `${id} ${tasks}`).sort(), ['/a 2', '/down 0', '/other 1']);
  assert.deepEqual(namesToRefresh(['a', 'a', 'b,c', 'x'.repeat(5000)]), ['a']);
});

test('the headline is not healthy while muster status reports a fault', () => {
  const levelWith = (more) => health({status: {...status(), ...more}}).level;
  for (const more of [{waiting_for: ['the self-test has not passed']}, {observation: {last_error: 'refused'}}, {agent: {last_error: 'refused'}},
    {cluster: {recovering: true}}, {cluster: {held_tasks: 2}}, {cluster: {unseen_agents: 1}}]) {
    assert.equal(levelWith(more), 'warn', JSON.stringify(more));
  }
  // A deployment, and a discovered Marathon that needs credentials.
  assert.equal(levelWith({impaired: [{app: '/web', reason: 'starting'}], marathon: {servers: [{last_error: '401'}]}}), 'good');
});

test('the rate of a VIP is unchanged when a backend leaves', () => {
  const rates = new Rates();
  const now = {...vip('web.marathon', [1, 1]), connections: 5000};
  const take = (time) => rates.take(time, totals([now]));
  for (let time = 0; time <= 30; time += 10, now.connections += 100) take(time);
  now.backend.pop();
  take(40);
  assert.equal(rates.of(vipKey(now)), 10);
});

test('rates are accurate although the counters update only every 10 s', () => {
  const rates = new Rates();
  rates.take(-2, [['web', 940]]);
  assert.equal(rates.of('web'), NaN, 'a busy VIP must not appear idle when the page is opened');
  assert.equal(rates.sum(['web']), NaN);
  assert.equal(rates.sum([]), 0);
  let shown = 1_000_000;
  for (let time = 0; time < 60; time += 2) {  // 30 per second, updated every 10 s and polled every 2 s
    if (time % 10 === 4) shown = 1_000_000 + 30 * time;
    rates.take(time, [['web', shown]]);
    if (time >= 30) assert.equal(rates.of('web'), 30, `at ${time} s`);
  }
  rates.take(60, [['web', 12]]);  // the daemon restarted
  assert.equal(rates.of('web'), 0);
  for (let time = 62; time < 120; time += 2) rates.take(time, [['web', 12]]);
  assert.equal(rates.of('web'), 0);
  rates.take(120, []);
  assert.deepEqual(rates.points('web'), []);
});

test('a steady rate is never understated after the page is opened', () => {
  const rates = new Rates();
  for (let time = 0; time < 40; time += 2) {
    rates.take(time, [['web', 5000 + 100 * time]]);
    assert.equal(rates.of('web'), time < 4 ? NaN : 100, `at ${time} s`);
  }
});

test('VipFeed applies incremental responses', () => {
  const feed = new VipFeed();
  const all = {since: 70, all: true, gone: [], connections: [1, 5, 1, 6, 2, 7], open: [],
    vips: [1, 2, 4].map((id) => ({id, vip: `v${id}`, backend: [{endpoint: '10.0.0.1:1', weight: 1}]}))};
  const seen = (vips) => vips.map((one) => [one.vip, one.connections]);
  assert.equal(feed.path([]), '/v1/vips?since=0&first=100');
  const [first] = feed.take(all);
  assert.deepEqual(seen(feed.take(all)), [['v1', 5], ['v2', 6], ['v4', 7]]);
  assert.equal(feed.path([undefined, 4, 2]), '/v1/vips?since=70&open=4,2');
  const open = [{id: 4, backend: [{endpoint: '10.0.0.1:1', weight: 1, connections: 3}]}];
  const next = feed.take({since: 71, all: false, gone: [2], vips: [{id: 1, vip: 'new'}], connections: [4, 9], open});
  assert.deepEqual(seen(next), [['new', 5], ['v4', 9]]);
  assert.notEqual(next[0], first);
  assert.deepEqual([...totals(next)].map(([, total]) => total), [5, 9, 3]);
  assert.deepEqual(seen(feed.take({...all, vips: all.vips.slice(0, 1), connections: []})), [['v1', 0]]);  // another daemon
});

test('a fragment selects only a VIP, a node, an app or a task', () => {
  for (const [hash, place] of [['', {}], ['#vips', {}], ['#vip', {}], ['#vip=', {}], ['#vip=%E0%A4%A', {}], ['#constructor=1&__proto__=2', {}],
    ['#vip=web.marathon:80/tcp', {vip: 'web.marathon:80/tcp'}], ['#node=10.0.0.1&app=a%26b%3Dc', {node: '10.0.0.1', app: 'a&b=c'}]]) {
    assert.deepEqual(readPlace(hash), place, hash);
  }
  for (const place of [{vip: '[fd00::1]:80/udp'}, {app: '<b>&#=%', task: 'ä.1'}]) assert.deepEqual(readPlace(linkTo(place)), place);
});

test('VIPs are filtered by node and app, and the linked VIP always comes first', () => {
  const vips = incrementalVips([vip('web.marathon'), vip('api.marathon', [1], {id: 2}), vip('dns.data', [], {id: 3})]).served;
  const pick = (place, filter = '') => pickVips(vips, {filter, sort: 'name', rates: new Rates(), apps: new AppRecords(), place}).map((row) => row.vip.vip.split('.')[0]);
  assert.deepEqual(pick({}), ['dns', 'api', 'web']);
  assert.deepEqual(pick({node: '10.66.0.3'}), ['web']);  // by a backend's address
  assert.deepEqual(pick({node: '10.66.0.9'}), ['dns', 'api', 'web']);  // by the nodes of the tasks
  assert.deepEqual(pick({node: '10.66.0.9', app: 'api'}), ['api']);
  assert.deepEqual(pick({node: '10.66.0'}), []);
  assert.deepEqual(pick({vip: 'web.marathon:80/tcp'}), ['web', 'dns', 'api']);
  assert.deepEqual(pick({vip: 'web.marathon:80/tcp', app: 'api'}, 'nothing'), ['web']);
});

test('nodes are filtered by address, state and version, and identified by their agent', () => {
  const nodes = [node(1), node(12, {status: 'host_down'}), node(3, {agent: '10.9.0.3:5051', version: '0.0.9'})];
  const pick = (filter, place) => pickNodes(nodes, {filter, place}).map((row) => nodeHost(row.node));
  assert.deepEqual(pick('HOST down'), ['10.66.0.12']);
  assert.deepEqual(pick('0.0.9'), ['10.9.0.3']);
  assert.deepEqual(pick('nothing', {node: '10.66.0.1'}), ['10.66.0.1']);
  assert.deepEqual(pick(''), ['10.66.0.12', '10.66.0.1', '10.9.0.3']);
});

test("tasks show the daemon's reason, and those that are out of service come first", () => {
  const rows = [[{}, 'healthy'], [{reason: 'health_pending'}, 'health pending'], [{reason: 'unhealthy', health_reason: 'it failed'}, 'it failed']];
  for (const [more, text] of rows) assert.equal(healthText(task('web', more)), text);
  assert.deepEqual(sortTasks([task('b'), task('a'), task('c', {reason: 'unhealthy'})]).map(({name}) => name), ['c', 'a', 'b']);
});

test('without a problem list, the status depends only on readiness', () => {
  const statusOf = (more) => { const {level, kind} = health({status: {...status(), ...more}}); return [level, kind]; };
  assert.deepEqual(statusOf({}), ['good', 'healthy']);
  assert.deepEqual(statusOf({problems: 'none'}), ['good', 'healthy']);
  assert.deepEqual(statusOf({ready: false}), ['bad', 'not_ready']);
  assert.deepEqual(statusOf({ready: false, problems: []}), ['bad', 'not_ready']);
});

const repositoryFile = (path) => new URL(`../../${path}`, import.meta.url);

test('every problem kind of the daemon has a section in the runbook', () => {
  const kinds = [...readFileSync(repositoryFile('daemon/health/health.hpp'), 'utf8').matchAll(/Kind\{"(\w+)"/g)].map((match) => match[1]);
  assert.deepEqual([...kRunbookSections.keys()].sort(), kinds.sort());
  const runbook = readFileSync(repositoryFile('docs/runbook.md'), 'utf8');
  const anchors = [...runbook.matchAll(/^#+ (.*)$|^<a id="(.*)"><\/a>$/gm)]
    .map(([, title, id]) => id ?? title.toLowerCase().replace(/[^\w -]/g, '').replaceAll(' ', '-'));
  assert.deepEqual([...kRunbookSections.values()].filter((anchor) => !anchors.includes(anchor)), []);
});

test('the wording of states matches the golden file', () => {
  const lines = [];
  const describe = (name, inputs, textOf) => inputs.forEach((input) => lines.push(`${name} ${JSON.stringify(input)}: ${textOf(input)}`));
  describe('page', [{}, {ready: false}, {problems: [{level: 'warn'}]}, {problems: [{level: 'bad'}]}, null],
    (more) => health({status: {...status(), ...more}, isReachable: more !== null}).title);
  describe('backend', [{}, {state: 'ejected'}, {last_resort: true}], backendText);
  describe('health', [{}, {health: 'unchecked'}, {reason: 'host_down'}], (more) => healthText(task('web', more)));
  describe('VIP', [[1, 1], [1, 0], [0]], (weights) => Object.values(vipState(vip('web', weights))).join(', '));
  describe('node', [{status: 'host_down'}, {status: 'daemon_down'}, {status: 'left'}, {self: true, observer: true}], (more) => nodeState(node(1, more)).text);
  const golden = repositoryFile('tests/golden/status_page.txt'), actual = `${lines.join('\n')}\n`;
  if (process.env.MUSTER_UPDATE_GOLDEN === '1') writeFileSync(golden, actual);
  assert.equal(actual, readFileSync(golden, 'utf8'));
});
