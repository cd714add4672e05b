// From a VIP to its tasks, from a node to what runs there, and a link to each; over a daemon that tells changes.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {healthIs, onPage} from './browser.mjs';
import {following, node, plain, task, vip} from './samples.mjs';

const evil = '<img src=x onerror=alert(1)>';

test('the page works behind a proxy that adds a path prefix', () =>
  onPage(plain([vip('web.marathon', [1])]), {}, async (page) => {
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

test('the page asks for changes only, and for the connections of the backends in sight', () => {
  const feed = following([vip('web.marathon', [1, 1], {connections: 7}), vip('api.marathon', [1], {id: 2})]);
  return onPage(plain(feed.answer), {}, async (page, answers) => {
    answers['/v1/vips'] = feed.answer;
    await page.locator('details[data-name^="web"] summary').click();
    await page.locator('.inside tbody td:nth-child(6)', {hasText: '7'}).first().waitFor();
    assert.equal(feed.asked[0].since, '0');
    assert.equal(feed.asked[1].since, '8');
    assert.equal(feed.asked.at(-1).open, '1');
    feed.next.gone = [2];
    feed.next.vips = [{...feed.told[0], backend: [{endpoint: '10.0.0.1:1', weight: 0}]}];
    await page.locator('details[data-name^="api"]').waitFor({state: 'detached'});
    await page.locator('summary .dot[data-state=bad]').waitFor();
  });
});

test('of very many VIPs the first are shown at once, and nothing is said to be missing before all have come', () => {
  const feed = following(Array.from({length: 300}, (_, i) => vip(`app${String(i).padStart(3, '0')}.marathon`, [1], {id: i, port: 1 + i})));
  let release;
  const whole = new Promise((done) => { release = done; });
  const answer = async (query) => {
    const all = feed.answer(query);
    if (query.has('first')) return {...all, since: 0, more: 200, vips: all.vips.slice(0, Number(query.get('first')))};
    await whole;
    return all;
  };
  return onPage(plain(answer), {}, async (page) => {
    await page.locator('summary').nth(99).waitFor();
    assert.equal(await page.textContent('#vips-count'), '300');
    assert.deepEqual((await page.textContent('#vips-more')).match(/\d+/g), ['100', '200']);
    await page.fill('#vips-filter', 'app250');
    await page.locator('#vips-empty[data-reason=loading]').waitFor();
    release();
    await page.locator('details[data-name^="app250"]').waitFor();
    assert.deepEqual(feed.asked.slice(0, 2), [{since: '0', first: '100'}, {since: '0'}]);
  });
});

test('a link opens its VIP, though a thousand come before it', () => {
  const vips = Array.from({length: 1000}, (_, i) => vip(`app${String(i).padStart(3, '0')}.marathon`, [1], {id: i}));
  const answers = plain(vips, {'/v1/tasks': (query) => (query.get('vip') === 'app990.marathon:80/tcp' ? [task('app990.marathon')] : [])});
  return onPage(answers, {}, async (page, _, server) => {
    await page.goto(`${server.url}#vip=app990.marathon:80/tcp`);
    await page.reload();
    await page.locator('.inside a', {hasText: 'app990.marathon.1'}).waitFor();
    assert.equal(await page.evaluate(() => document.activeElement.closest('details').dataset.name.split('.')[0]), 'app990');
    assert.equal(await page.getAttribute('.inside p a', 'href'), '#vip=app990.marathon:80/tcp');
    await page.evaluate(() => { location.hash = '#vip=gone:80/tcp'; });
    await page.locator('#vips-empty[data-reason=missing]', {hasText: 'gone:80/tcp'}).waitFor();
  });
});

test('a node leads to its tasks and VIPs, a task to itself, and their names are text', () => {
  const feed = following([vip('web.marathon', [1, 1]), vip('api.marathon', [], {id: 2})]);
  feed.told[1].nodes = [];
  const tasks = [task('web.marathon'), task(evil, {health: 'pending', ports: [{endpoints: [], vips: [evil]}]})];
  const asked = [];
  const answers = plain(feed.answer, {
    '/v1/nodes': {nodes: [node(1, {self: true}), node(9)]},
    '/v1/tasks': (query) => { asked.push(String(query)); return query.get('id') ? tasks.filter(({id}) => id === query.get('id')) : tasks; },
  });
  return onPage(answers, {}, async (page) => {
    await page.locator('#nodes-list a', {hasText: '10.66.0.9'}).click();
    const rows = page.locator('#tasks-rows tr');
    await rows.nth(1).waitFor();
    assert.match(await page.textContent('#tasks-what'), /10\.66\.0\.9/);
    assert.equal(await page.textContent('#vips-count'), '1 of 2');
    assert.deepEqual(asked, ['node=10.66.0.9']);
    assert.equal(await rows.first().locator('td').nth(4).textContent(), 'pending');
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
