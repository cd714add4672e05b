// What is reached from outside, on the page of a node that is an edge.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {afterNextPoll, healthIs, onPage} from './browser.mjs';
import {edge, plain, status} from './samples.mjs';

const isEdge = {'/v1/status': {...status(), edge: true}};

test('an edge shows its hosts, apps, instances, requests and errors, those with trouble first', () => {
  const asked = edge();
  return onPage(plain(undefined, {...isEdge, '/v1/edge': () => asked}), {}, async (page) => {
    const rows = page.locator('#edge-rows tr');
    await rows.nth(1).waitFor();
    assert.deepEqual(await rows.evaluateAll((all) => all.map((row) => [...row.cells].map((cell, i) => (i === 2 ? cell.textContent.match(/\d+/g) : cell.textContent)))), [
      ['www.example.org', '/web', ['1', '1'], '7', '0'],
      ['www.example.org/api, :10002', '/api', ['1'], '12,345', '4']]);
    const ending = await page.locator('#edge-certificates li').allTextContents();
    assert.equal(ending.length, 1);
    assert.match(ending[0], /in5\.pem.*www\.example\.org.*\d{4}-\d\d-\d\d/);
    for (let i = 0; i < 3; ++i) await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    assert.equal(await page.evaluate(() => document.activeElement.id), 'edge');
    await page.keyboard.press('Tab');
    assert.equal(await page.evaluate(() => document.activeElement.id), 'edge-scroll');
    asked.apps = [];
    await page.locator('#edge-empty').waitFor();
  });
});

test('a route that is ignored because of an invalid label is listed with the reason', () => {
  const problems = [{app: '/shop', label: 'HAPROXY_0_VHOST', what: 'is <b>invalid</b>'}];
  return onPage(plain(undefined, {...isEdge, '/v1/edge': {...edge(), problems}}), {}, async (page) =>
    assert.match(await page.textContent('#edge-problems li'), /\/shop.*HAPROXY_0_VHOST is <b>invalid<\/b>/));
});

test('a node that is no edge asks and loads nothing for it', () => onPage(plain(), {}, async (page) => {
  const asked = [];
  page.on('request', (request) => asked.push(new URL(request.url()).pathname));
  await page.reload();
  await healthIs(page, 'healthy');
  await afterNextPoll(page);
  assert.ok(asked.includes('/v1/status'));
  assert.deepEqual(asked.filter((path) => path.includes('edge')), []);
  assert.equal(await page.isVisible('#edge-section'), false);
  assert.equal(await page.isVisible('#edge-place'), false);
}));

test('names of hosts and apps are text', () => {
  const evil = '<img src=x onerror=alert(1)>', odd = edge();
  odd.apps[0] = {...odd.apps[0], app: evil, hosts: [evil]};
  odd.certificates.served[0].file = evil;
  return onPage(plain(undefined, {...isEdge, '/v1/edge': odd}), {}, async (page) => {
    await page.locator('#edge-rows tr').first().waitFor();
    assert.ok((await page.textContent('#edge-rows')).includes(evil));
    assert.equal(await page.locator('main img').count(), 0);
  });
});
