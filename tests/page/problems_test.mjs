// How the page presents problems: links, unhealthy backends, and the task table.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {onPage} from './browser.mjs';
import {node, minimalApi, status, task, vip} from './samples.mjs';

const problem = (kind, text) => ({kind, level: 'warn', text, since_seconds: 60});
const linksPerProblem = (page) => page.locator('#health-details li').evaluateAll((items) =>
  items.map((item) => [...item.querySelectorAll('a')].map((link) => link.getAttribute('href'))));

test('each problem links to its VIPs or nodes and to its runbook section', () => {
  const problems = [
    problem('vips_empty', 'affected: mail.marathon:80/tcp, web.marathon:80/tcp and 4 more'),
    problem('nodes_down', 'affected: 10.66.0.12; also fd66::3.'),
    problem('not_saved', '/var/lib/muster: <a href="/elsewhere">full</a>'),
    problem('hosts_held', '3 hosts'),
    problem('constructor', 'a kind that this page does not know')];
  const vips = [vip('web.marathon', []), vip('mail.marathon', [], {id: 2}), vip('b.marathon', [1], {id: 3})];
  const nodes = [node(1), node(2, {self: true}), node(12, {status: 'host_down'}), node(3, {endpoints: ['10.66.0.3:61420', '[fd66::3]:61420']})];
  const responses = minimalApi(vips, {'/v1/status': {...status(), problems}, '/v1/nodes': {nodes}, '/v1/tasks': []});
  return onPage(responses, {}, async (page) => {
    await page.locator('#health-details li').nth(4).waitFor();
    assert.deepEqual(await linksPerProblem(page), [
      ['#vip=web.marathon:80/tcp', '#vip=mail.marathon:80/tcp', 'runbook#a-vip-refuses-connections'],
      ['#node=10.66.0.12', '#node=10.66.0.3', 'runbook#nodes-do-not-see-each-other'],
      ['#node=10.66.0.2', 'runbook#the-state-is-not-saved'],
      ['#nodes', 'runbook#many-backends-are-gone'],
      ['#node=10.66.0.2', 'runbook#what-muster-status-says-first']]);
    await page.click('#health-details a[href^="#vip=mail"]');
    await page.locator('details[data-name^="mail"][open]').waitFor();
  });
});

test('a focused problem link keeps the focus across polls', () => {
  let seconds = 10;
  const responses = minimalApi(undefined, {'/v1/status': () => ({...status(), problems: [{...problem('dns', 'text'), since_seconds: ++seconds}]})});
  return onPage(responses, {}, async (page) => {
    await page.focus('#health-details a[href^="runbook"]');
    await page.locator('#health-details small', {hasText: String(seconds + 1)}).waitFor();
    assert.equal(await page.evaluate(() => document.activeElement.hash), '#a-name-is-not-found');
  });
});

test('backends show the health of their tasks, and an unhealthy one is not just draining', () => {
  const onHost = (host, more) => task('web.marathon', {id: `web.${host}`, health_reason: '', ports: [{endpoints: [`10.66.0.${host}:31001`], vips: ['web.marathon:80/tcp']}], ...more});
  const tasks = [onHost(1), onHost(2, {health: 'unhealthy'}), onHost(3, {state: 'TASK_KILLING'}), onHost(4, {health: 'unhealthy'})];
  return onPage(minimalApi([vip('web.marathon', [1, 0, 0, 1])], {'/v1/tasks': tasks}), {}, async (page) => {
    await page.click('summary');
    await page.locator('.inside a[href="#task=web.4"]').waitFor();
    assert.deepEqual(await page.locator('.inside td:nth-child(3)').allTextContents(), tasks.map(({health}) => health));
    assert.deepEqual(await page.locator('.inside td:nth-child(2)').evaluateAll((cells) => cells.map((cell) => cell.dataset.kind)),
      ['active', 'unhealthy', 'draining', 'last_resort']);
  });
});

test('a VIP whose only backends are ejected is not shown as healthy', () => {
  const refusing = vip('web.marathon', [1, 1]);
  for (const backend of refusing.backend) backend.ejected = true;
  return onPage(minimalApi([refusing]), {}, async (page) => assert.equal(await page.getAttribute('summary .dot', 'data-state'), 'bad'));
});

test('a VIP that the daemon reports as unserved is not shown as healthy', () => {
  const responses = minimalApi([vip('api.marathon', [1], {id: 2}), vip('web.marathon')], {'/v1/status': {...status(), problems: [problem('vips_empty', 'web.marathon:80/tcp')]}});
  return onPage(responses, {}, async (page) => {
    assert.equal(await page.getAttribute('details[data-name^="web"] .dot', 'data-state'), 'bad');
    assert.equal(await page.getAttribute('details[data-name^="api"] .dot', 'data-state'), 'good');
  });
});

for (const width of [390, 800, 1280]) {
  test(`at ${width} pixels the task table breaks no word`, () => {
    const id = 'containers_own-address.instance-e8fbc9af-00ac-11f2-893e-fa8590690dcd._app.1';
    const tasks = [task('own-address.containers', {id, health: 'unhealthy', health_reason: "Marathon's check failed 12 s ago: connection refused"})];
    return onPage(minimalApi(undefined, {'/v1/tasks': tasks}), {viewport: {width, height: 900}}, async (page) => {
      await page.evaluate(() => { location.hash = '#node=10.66.0.1'; });
      await page.locator('#tasks-rows tr').waitFor();
      const {words, broken} = await page.evaluate(() => {
        const found = {words: [], broken: []};
        const walker = document.createTreeWalker(document.getElementById('tasks-rows'), NodeFilter.SHOW_TEXT);
        while (walker.nextNode()) {
          for (const {0: word, index} of walker.currentNode.data.matchAll(/\d+(\.\d+){3}|[a-z0-9]+/gi)) {
            const range = new Range();
            range.setStart(walker.currentNode, index);
            range.setEnd(walker.currentNode, index + word.length);
            found.words.push(word);
            if (new Set([...range.getClientRects()].map(({top}) => top)).size > 1) found.broken.push(word);
          }
        }
        return found;
      });
      assert.ok(words.includes('running') && words.includes('10.66.0.1'));
      assert.deepEqual(broken, []);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= width);
    });
  });
}

test('the service map is open when the page loads', () => {
  const calls = [{from: 'shop', kind: 'app', to: 'web.marathon:80/tcp', apps: ['web'], open: 1, per_second: 5, nodes: ['10.66.0.1']}];
  return onPage(minimalApi(undefined, {'/v1/calls': {calls, more: 0}}), {}, async (page) => {
    assert.equal(await page.getAttribute('#calls-open', 'aria-expanded'), 'true');
    await page.locator('.box[data-key=shop]').waitFor();
  });
});
