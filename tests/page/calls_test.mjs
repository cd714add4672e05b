// The service map: app selection, layout and API requests.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {around, findApp, graphOf, overview} from '../../metrics/page/calls_model.js';
import {callNames} from '../../metrics/page/model.js';
import {afterNextPoll, modules, onPage} from './browser.mjs';
import {minimalApi, vip} from './samples.mjs';

const call = (from, to, perSecond = 1, more = {}) => ({from, kind: 'app', to: `${to}.marathon:80/tcp`, apps: [to], open: 2, per_second: perSecond, nodes: ['10.66.0.1'], ...more});
const shop = [call('edge', 'shop', 42, {kind: 'edge'}), call('shop', 'cart', 30), call('shop', 'db', 8), call('cart', 'db', 25), call('', 'db', 0, {kind: 'process'})];
const columnOf = (picture, key) => picture.columns.findIndex((column) => column.some((item) => item.key === key));

test('clients are placed left of their services, even with a cycle', () => {
  const picture = overview(graphOf([...shop, call('db', 'shop', 0.1)]));
  const columns = ['edge:edge', 'shop', 'cart', 'db'].map((key) => columnOf(picture, key));
  assert.deepEqual(columns, [0, 1, 2, 3]);
  assert.equal(picture.hidden, 0);
});

test('of 500 apps, the unavailable and the busiest are drawn, and the selection is stable', () => {
  const calls = Array.from({length: 500}, (_, i) => call(`app${i}`, `app${(i * 7 + 1) % 500}`, i));
  calls.push(call('app3', 'broken', 0.01));
  const graph = graphOf(calls), picture = overview(graph, new Set(), new Set(['broken']));
  assert.ok(picture.keys.has('broken') && picture.keys.has('app3') && picture.keys.has('app499'));
  assert.equal(picture.keys.size, 16);
  assert.equal(picture.hidden, graph.names.size - 16);
  const moved = graphOf(calls.map((one) => ({...one, per_second: 500 - one.per_second})));
  assert.deepEqual([...overview(moved, picture.keys, new Set(['broken'])).keys].sort(), [...picture.keys].sort());
});

test('the selected app has its clients on the left and its dependencies on the right', () => {
  const picture = around(graphOf(shop), 'cart');
  assert.deepEqual(picture.columns.map((column) => column.filter(({bend}) => !bend).map(({key}) => key)), [['edge:edge'], ['shop'], ['cart'], ['db']]);
  const many = around(graphOf(Array.from({length: 40}, (_, i) => call(`app${i}`, 'db', i))), 'db');
  assert.equal(many.columns[0].length, 9);
  assert.equal(many.hidden, 31);
  assert.equal(around(graphOf(shop), 'nobody').columns.flat().length, 1);
});

test('two apps behind one VIP share its traffic equally', () => {
  const {links} = graphOf([call('shop', 'web', 30, {apps: ['blue', 'green'], open: 4})]);
  assert.deepEqual(links.map(({to, perSecond, open}) => [to, perSecond, open]), [['blue', 15, 2], ['green', 15, 2]]);
});

test('an app is found by its name or a part of it, in any letter case', () => {
  const graph = graphOf(shop);
  assert.deepEqual(['CART', ' sh', 'hop', 'process', '', 'zzz'].map((text) => findApp(graph, text)), ['cart', 'shop', 'shop', 'process:', undefined, undefined]);
});

test('a static VIP has the same name in the map and in links to it', () => {
  assert.deepEqual(callNames({...vip('db.external', [1], {port: 5432}), apps: ['db']}), ['db.external']);
  assert.deepEqual(callNames({...vip('db.external.marathon'), apps: ['db']}), ['db']);
  assert.deepEqual(callNames(vip('web.marathon')), []);
});

const responses = () => minimalApi([{...vip('db.marathon', []), apps: ['db']}, {...vip('cart.marathon', [1], {id: 2}), apps: ['cart']}], {'/v1/calls': {calls: shop, more: 0}});

test('the page stops querying connections while the service map is hidden', () => onPage(responses(), {}, async (page) => {
  await page.locator('.box', {hasText: 'db'}).waitFor();
  await page.click('#calls-open');
  const requests = [];
  page.on('request', (request) => requests.push(new URL(request.url()).pathname));
  for (let i = 0; i < 2; ++i) await afterNextPoll(page);  // Longer than the map's refresh interval.
  assert.ok(!requests.includes('/v1/calls'));
  await Promise.all([page.waitForRequest('**/v1/calls'), page.click('#calls-open')]);
  assert.ok(requests.includes('/v1/calls'));
}));

for (const [name, options] of [['desktop, light', {colorScheme: 'light'}], ['phone, dark', {colorScheme: 'dark', viewport: {width: 360, height: 740}}]]) {
  test(`the service map is accessible: ${name}`, () => onPage(responses(), options, async (page) => {
    await page.focus('#calls-open');
    await page.keyboard.press('Enter');
    assert.equal(await page.isVisible('#calls-inside'), false);
    await page.keyboard.press('Enter');
    const db = page.locator('.box', {hasText: 'db'});
    await db.waitFor();
    assert.match(await db.locator('small').textContent(), /^! \w/);  // not indicated by color alone
    await db.focus();
    await page.keyboard.press('Enter');
    await page.locator('.box[data-chosen=true][data-key=db]').waitFor();
    assert.equal(new URL(page.url()).hash, '#calls=db');
    assert.equal(await page.evaluate(() => document.activeElement.dataset.key), 'db');
    assert.equal(await page.locator('#calls-rows tr').count(), 3);
    // axe-core mistakes a box that is scrolled out of view for a skip link.
    await page.evaluate(modules('axe-core').source);
    const found = await page.evaluate(async () => (await window.axe.run('#calls-section', {resultTypes: ['violations'], rules: {'skip-link': {enabled: false}}})).violations.map(({id, nodes}) => `${id}: ${nodes[0].html}`));
    assert.deepEqual(found, []);
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= page.viewportSize().width);
    await page.fill('#calls-find', 'CART');
    await page.keyboard.press('Enter');
    await page.locator('.box[data-chosen=true][data-key=cart]').waitFor();
  }));
}

test('the service map reports missing nodes and omitted connections', () => onPage(minimalApi(undefined, {'/v1/calls': {calls: [], more: 1200, unheard: [{node: '10.66.0.4', why: 'does not answer'}]}}), {}, async (page) => {
  await page.locator('#calls-missed', {hasText: /10\.66\.0\.4.*does not answer.*1,200/}).waitFor();
  assert.equal(await page.isVisible('#calls-picture'), false);
}));

test('service names are rendered as text', () => {
  const evil = '<img src=x onerror=alert(1)>';
  return onPage(minimalApi(undefined, {'/v1/calls': {calls: [call(evil, evil + 2)], more: 0}}), {}, async (page) => {
    await page.locator('.box').nth(1).waitFor();
    assert.ok((await page.textContent('#calls-boxes')).includes(evil));
    assert.equal(await page.locator('main img').count(), 0);
  });
});
