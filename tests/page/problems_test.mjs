// How the page presents problems: links, unhealthy backends, and the task table.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {onPage} from './browser.mjs';
import {node, minimalApi, report, status, task, vip} from './samples.mjs';

const problem = (kind, text) => ({kind, level: 'warn', text, since_seconds: 60});
const linksPerProblem = (page) => page.locator('#health-details li').evaluateAll((items) =>
  items.map((item) => [...item.querySelectorAll('a')].map((link) => link.getAttribute('href'))));

test('each problem links to its VIPs or nodes and to its runbook section', () => {
  const problems = [
    problem('vips_empty', 'affected: mail.marathon:80/tcp, web.marathon:80/tcp and 4 more'),
    problem('nodes_down', 'affected: 10.66.0.12; also fd66::3.'),
    problem('not_saved', '/var/lib/muster: <a href="/elsewhere">full</a>'),
    problem('old_release', '3 hosts'),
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
      ['#nodes', 'runbook#nodes-do-not-see-each-other'],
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

test('a VIP with only a last resort is shown as failed, with the reason and the next step', () => {
  const dead = {...vip('web.marathon', [1]), state: 'failed', reason: 'host_down', usable: 0, total: 1};
  dead.backend[0].last_resort = true;
  const shown = report(dead);
  Object.assign(shown.backends[0], {last_resort: true, reason: 'host_down', why: 'host down'});
  return onPage(minimalApi([dead], {'/v1/diagnosis/vips': [shown]}), {}, async (page) => {
    assert.equal(await page.getAttribute('summary .dot', 'data-state'), 'bad');
    assert.equal(await page.textContent('summary .reason'), 'host down');
    assert.equal(await page.locator('.blocks i[data-state=serve]').count(), 0);
    await page.click('summary');
    await page.locator('.inside td[data-kind=host_down]', {hasText: 'last resort'}).waitFor();
    assert.match(await page.textContent('.inside .ending'), /the cause of host_down.*Do this/);
  });
});

test('a VIP that has lost a host shows "2 of 3", although the backend is gone', () => {
  const degraded = {...vip('web.marathon', [1, 1]), state: 'degraded', reason: 'host_down', usable: 2, total: 3};
  return onPage(minimalApi([degraded]), {}, async (page) => {
    assert.equal(await page.textContent('.backs span:last-child'), '2 of 3');
    assert.equal(await page.getAttribute('summary .dot', 'data-state'), 'warn');
    assert.equal(await page.locator('.blocks i').count(), 3);
  });
});

test('a dual-stack VIP has one row and one link, with the state of its worse address', () => {
  const vips = [vip('web.marathon'), {...vip('web.marathon', [1, 0]), address: '[fd01:c::1]:80'}];
  const responses = minimalApi(vips, {'/v1/status': {...status(), problems: [problem('vips_empty', 'web.marathon:80')]}});
  return onPage(responses, {}, async (page) => {
    assert.equal(await page.textContent('summary .address'), '11.1.81.62:80 [fd01:c::1]:80');
    assert.equal(await page.locator('summary').count(), 1);
    assert.equal(await page.textContent('.backs span:last-child'), '1 of 2');
    assert.equal(await page.locator('#health-details a[href^="#vip="]').count(), 1);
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
