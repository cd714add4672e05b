// The page never presents old or partial data as current.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {afterNextPoll, healthIs, onPage} from './browser.mjs';
import {appRow, diagnosis, edge, minimalApi, report, status, vip} from './samples.mjs';

const never = () => new Promise(() => {});
const freshnessIs = (page, heading, state) => page.locator(`section[aria-labelledby=${heading}][data-freshness=${state}]`).waitFor();

test('a fault that is no problem yet is a warning, and is listed once when it becomes one', () => {
  const text = 'The cluster state is stale: no master';
  const early = {...status(), problems: [], waiting_for: [text], observation: {...status().observation, last_error: 'no master'}};
  return onPage(minimalApi(undefined, {'/v1/status': early}), {}, async (page, responses) => {
    const details = () => page.locator('#health-details li > :first-child').allTextContents();
    await page.locator('#health[data-level=warn]').waitFor();
    assert.deepEqual(await details(), [text]);
    const title = await page.textContent('#health-title');
    responses['/v1/status'] = {...early, problems: [{kind: 'state_old', level: 'warn', text, since_seconds: 20}]};
    await healthIs(page, 'degraded');
    assert.deepEqual([await details(), await page.textContent('#health-title')], [[text], title]);
    assert.equal(await page.locator('summary .dot[data-state=good]').count(), 0);
    responses['/v1/status'] = status();
    await healthIs(page, 'healthy');
    assert.equal(await page.locator('summary .dot[data-state=good]').count(), 1);
  });
});

test('a hung daemon is soon unreachable, and every section shows its age', () => onPage(minimalApi(), {}, async (page, _, server) => {
  await healthIs(page, 'healthy');
  server.hang();
  await page.locator('#health[data-kind=unreachable]').waitFor({timeout: 10_000});  // a request times out after 15 s
  await freshnessIs(page, 'vips', 'stale');
  assert.match(await page.textContent('#vips .age'), /\d+ s/);
}));

test('a section whose requests fail or hang shows its age, and the others stay current', () => {
  const responses = minimalApi(undefined, {'/v1/status': {...status(), edge: true}, '/v1/edge': edge(), '/v1/changes': {changes: []}});
  return onPage(responses, {}, async (page) => {
    await page.locator('#edge-rows tr').first().waitFor();
    await page.route('**/v1/edge', (route) => route.abort());
    responses['/v1/vips'] = never;
    await freshnessIs(page, 'edge', 'stale');
    await freshnessIs(page, 'vips', 'stale');
    assert.match(await page.textContent('#edge .age'), /\d+ s/);
    await freshnessIs(page, 'changes', 'current');
    await healthIs(page, 'healthy');
    await page.unroute('**/v1/edge');
    await freshnessIs(page, 'edge', 'current');
  });
});

test('a status that stops arriving is not shown as healthy', () => onPage(minimalApi(), {}, async (page, responses) => {
  await healthIs(page, 'healthy');
  responses['/v1/status'] = never;
  await healthIs(page, 'stale');
}));

test("an app's card follows its VIP, without further requests for the list of all apps", () => {
  const web = (tasks) => appRow('/web', 'web', tasks, {vips: ['web.marathon:80/tcp']});
  let tasks = 3;
  const responses = minimalApi([vip('web.marathon')], {'/v1/apps': (query) => (query.has('name') ? [web(tasks)] : [web(3)])});
  return onPage(responses, {}, async (page) => {
    await page.locator('#apps-list small', {hasText: '3 of 3'}).waitFor();
    tasks = 5;
    responses['/v1/vips'] = [vip('web.marathon', [1, 1, 1, 1, 1])];
    await page.locator('.backs', {hasText: '5'}).waitFor();
    await page.locator('#apps-list small', {hasText: '5 of 5'}).waitFor({timeout: 10_000});
  });
});

test("the ages of changes use the daemon's clock", () => {
  const responses = minimalApi([], {'/v1/changes': {changes: [{id: 1, at: Date.now() / 1000, what: 'failed', text: 'a task failed'}]}});
  return onPage(responses, {}, async (page) => {
    await page.clock.setSystemTime(Date.now() + 600_000);
    await page.reload();
    await afterNextPoll(page);
    assert.match(await page.textContent('#changes-list time'), /^\d+ s/);
    assert.equal(await page.getAttribute('#changes-list .dot', 'data-state'), 'bad');
  });
});

test('the policy section reports unprotected apps, missing nodes and omitted rows', () => {
  const denied = Array.from({length: 25}, (_, i) => ({from: 'a', source: '', to: 'db', port: i + 1, protocol: 'tcp', enforced: true, last_seconds: 1}));
  const apps = Array.from({length: 101}, (_, i) => ({app: i === 0 ? 'db' : `app${i}`, group: 'g', allow: '', enforced: true}));
  const policy = {apps, denied, problems: [], unprotected: ['own-address', 'db'], unheard: [{node: '10.66.0.3', why: 'is down'}], truncated: true};
  const responses = minimalApi(undefined, {'/v1/status': {...status(), policy: true}, '/v1/policy': policy, '/v1/apps': [appRow('/own-address', 'own-address', 1)]});
  return onPage(responses, {}, async (page) => {
    assert.match(await page.textContent('#policy-notes [data-kind=unprotected]'), /\/own-address/);
    const incomplete = await page.locator('#policy-notes [data-kind=incomplete]').allTextContents();
    assert.equal(incomplete.length, 2);
    assert.match(incomplete[0], /10\.66\.0\.3.*is down/);
    assert.match(await page.textContent('#policy-notes [data-kind=more]'), /^5 /);
    assert.equal(await page.textContent('#policy-rows td:nth-child(3)'), 'partial');
    await page.click('#policy-more');
    assert.equal(await page.locator('#policy-rows tr').count(), 101);
  });
});

test('a route of a hung HAProxy shows the cause instead of its working instances', () => {
  const hung = {...edge(), haproxy: {answers: false}};
  hung.apps = [{...hung.apps[0], status: diagnosis('failed', 'edge')}];
  return onPage(minimalApi(undefined, {'/v1/status': {...status(), edge: true}, '/v1/edge': hung}), {}, async (page) => {
    await page.locator('#edge-rows tr').waitFor();
    const [, , backends, requests] = await page.locator('#edge-rows td').allTextContents();
    assert.match(backends, /^\D*the cause of edge$/);
    assert.equal(requests, '–');
  });
});

test('the total of backends is the sum of the rows, also with dual-stack VIPs', () => {
  const vips = [vip('web.marathon'), {...vip('web.marathon'), address: '[fd01:c::1]:80'}, vip('api.marathon', [1], {id: 2})];
  return onPage(minimalApi(vips), {}, async (page) =>
    assert.match(await page.locator('#figures div', {hasText: 'VIPs'}).locator('small').textContent(), /^4 /));
});

test("a failed VIP's verdict is red, and renders its commands", () => {
  const dead = vip('web.marathon', [0]), shown = report(dead);
  shown.status.next_step = 'Run `muster trace web`';
  return onPage(minimalApi([dead], {'/v1/diagnosis/vips': [shown]}), {}, async (page) => {
    await page.click('summary');
    await page.locator('.inside .ending', {hasText: 'muster trace'}).waitFor();
    assert.equal((await page.textContent('.inside .ending')).includes('`'), false);
    const color = (selector) => page.locator(selector).evaluate((element) => getComputedStyle(element).color);
    assert.equal(await color('.inside .ending'), await color('summary .reason'));
  });
});
