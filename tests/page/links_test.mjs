// Links between VIPs, nodes and tasks, and incremental VIP updates.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {healthIs, onPage} from './browser.mjs';
import {incrementalVips, node, minimalApi, task, vip} from './samples.mjs';

const evil = '<img src=x onerror=alert(1)>';

test('the page works behind a proxy that adds a path prefix', () =>
  onPage(minimalApi([vip('web.marathon', [1])]), {}, async (page) => {
    const root = page.url();
    await page.goto('about:blank');
    await page.route('**/*', async (route) => {
      const url = route.request().url();
      if (!url.startsWith(`${root}prefix/`)) return route.abort();
      return route.fulfill({response: await route.fetch({url: url.replace('/prefix/', '/')})});
    });
    await page.goto(`${root}prefix/`);
    await page.locator('details[data-name^="web"]').waitFor();
    assert.equal(await page.locator('[href^="/"], [src^="/"]').count(), 0);
    await page.goto('about:blank');
  }));

test('the page requests only changes, and connection counts only for expanded VIPs', () => {
  const feed = incrementalVips([vip('web.marathon', [1, 1], {connections: 7}), vip('api.marathon', [1], {id: 2})]);
  return onPage(minimalApi(feed.respond), {}, async (page, responses) => {
    responses['/v1/vips'] = feed.respond;
    await page.locator('details[data-name^="web"] summary').click();
    await page.locator('.inside tbody td:nth-child(6)', {hasText: '7'}).first().waitFor();
    assert.equal(feed.requests[0].since, '0');
    assert.equal(feed.requests[1].since, '8');
    assert.equal(feed.requests.at(-1).open, '1');
    feed.next.gone = [2];
    feed.next.vips = [{...feed.served[0], backend: [{endpoint: '10.0.0.1:1', weight: 0, state: 'draining'}], state: 'failed', reason: 'unhealthy', usable: 0, total: 1}];
    await page.locator('details[data-name^="api"]').waitFor({state: 'detached'});
    await page.locator('summary .dot[data-state=bad]').waitFor();
  });
});

test('the first VIPs of a long list appear immediately, and none is reported missing while loading', () => {
  const feed = incrementalVips(Array.from({length: 300}, (_, i) => vip(`app${String(i).padStart(3, '0')}.marathon`, [1], {id: i, port: 1 + i})));
  let release;
  const whole = new Promise((done) => { release = done; });
  const respond = async (query) => {
    const all = feed.respond(query);
    if (query.has('first')) return {...all, since: 0, more: 200, vips: all.vips.slice(0, Number(query.get('first')))};
    await whole;
    return all;
  };
  return onPage(minimalApi(respond), {}, async (page) => {
    await page.locator('summary').nth(99).waitFor();
    assert.equal(await page.textContent('#vips-count'), '300');
    assert.deepEqual((await page.textContent('#vips-more')).match(/\d+/g), ['100', '200']);
    await page.fill('#vips-filter', 'app250');
    await page.locator('#vips-empty[data-reason=loading]').waitFor();
    release();
    await page.locator('details[data-name^="app250"]').waitFor();
    assert.deepEqual(feed.requests.slice(0, 2), [{since: '0', first: '100'}, {since: '0'}]);
  });
});

test('a link opens its VIP in a list of a thousand', () => {
  const vips = Array.from({length: 1000}, (_, i) => vip(`app${String(i).padStart(3, '0')}.marathon`, [1], {id: i}));
  const responses = minimalApi(vips);
  return onPage(responses, {}, async (page, _, server) => {
    await page.goto(`${server.url}#vip=app990.marathon:80/tcp`);
    await page.reload();
    await page.locator('.inside a', {hasText: 'app990.marathon.1'}).waitFor();
    assert.equal(await page.evaluate(() => document.activeElement.closest('details').dataset.name.split('.')[0]), 'app990');
    assert.equal(await page.getAttribute('.inside p a', 'href'), '#vip=app990.marathon:80/tcp');
    await page.evaluate(() => { location.hash = '#vip=gone:80/tcp'; });
    await page.locator('#vips-empty[data-reason=missing]', {hasText: 'gone:80/tcp'}).waitFor();
  });
});

test('a node links to its tasks and VIPs, and names are rendered as text', () => {
  const feed = incrementalVips([vip('web.marathon', [1, 1]), vip('api.marathon', [], {id: 2})]);
  feed.served[1].nodes = [];
  const tasks = [task('web.marathon'), task(evil, {health: 'pending', reason: 'health_pending', ports: [{endpoints: [], vips: [evil]}]})];
  const requests = [];
  const responses = minimalApi(feed.respond, {
    '/v1/nodes': {nodes: [node(1, {self: true}), node(9)]},
    '/v1/tasks': (query) => { requests.push(String(query)); return query.get('id') ? tasks.filter(({id}) => id === query.get('id')) : tasks; },
  });
  return onPage(responses, {}, async (page) => {
    await page.locator('#nodes-list a', {hasText: '10.66.0.9'}).click();
    const rows = page.locator('#tasks-rows tr');
    await rows.nth(1).waitFor();
    assert.match(await page.textContent('#tasks-what'), /10\.66\.0\.9/);
    assert.equal(await page.textContent('#vips-count'), '1 of 2');
    assert.deepEqual(requests, ['node=10.66.0.9']);
    assert.equal(await rows.first().locator('td').nth(4).textContent(), 'health pending');
    await rows.first().locator('a').first().click();
    await page.locator('#tasks-what', {hasText: `${evil}.1`}).waitFor();
    await rows.nth(1).waitFor({state: 'detached'});
    assert.ok((await page.textContent('#tasks-rows')).includes(evil));
    assert.equal(await page.locator('main img').count(), 0);
    await page.click('#tasks-close');
    await page.locator('#vips-count', {hasText: /^2$/}).waitFor();
    assert.equal(await page.isVisible('#tasks-section'), false);
    await healthIs(page, 'healthy');
  });
});
