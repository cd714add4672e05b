// The list of apps, the diagnosis of one app, and network policy.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {onPage} from './browser.mjs';
import {appRow, diagnosis, minimalApi, node, report, status, vip} from './samples.mjs';

const evil = '<img src=x onerror=alert(1)>';
const apps = [appRow('/blue/db', 'db.blue', 1), appRow('/green/web', 'web.green', 2)];
const denial = {from: 'web.green', source: 'green-web', to: 'db.blue', port: 5432, protocol: 'tcp', enforced: true, packets: 1, last_seconds: 5};

const app = (id) => ({
  app: id, status: diagnosis('failed', 'label_misspelled'), findings: [diagnosis('failed', 'label_misspelled'), {...diagnosis('degraded', 'unhealthy'), cause: evil}],
  labels: [{name: 'HAPROXY_0_AUTH', value: '', hidden: true}, {name: 'HAPROXY_0_PATH', value: '', hidden: false}, {name: evil, value: evil}],
  names: [{name: 'web-green.marathon.mesos', use: 'the address of each task'}],
  instances: [{task: 'green_web.instance-6e739b39-01ae-11f2-bc19-20f5e5faf309._app.1', node: '10.66.0.1', endpoints: [], usable: false, reason: 'unhealthy', why: 'running, unhealthy'}],
  usable: 0, total: 1, vips: [report(vip('web.marathon'))], policy: [{group: 'green-web', allow: '', enforced: true}], denied: [denial], unheard: [],
  routes: [{routes: ['www.example.org'], nodes: ['10.66.0.1'], usable: 1, total: 1, status: diagnosis('failed', 'route_shadowed')}],
});

for (const width of [360, 1280]) {
  test(`at ${width} pixels, an impaired app comes first and links to its diagnosis`, () => {
    const responses = minimalApi(undefined, {'/v1/apps': apps, '/v1/diagnosis/app': (query) => app(query.get('app')),
      '/v1/status': {...status(), impaired: [{app: '/green/web', vip: '', reason: 'label_misspelled', count: 2}]}});
    return onPage(responses, {viewport: {width, height: 800}}, async (page) => {
      await page.locator('#apps-list li').nth(1).waitFor();
      assert.deepEqual(await page.locator('#apps-list small').allTextContents(), ['2 of 2, label misspelled', '1 of 1 usable']);
      await page.locator('#apps-list a').first().click();
      const findings = page.locator('#app-parts [data-reason]');
      await findings.nth(1).waitFor();
      assert.equal(new URL(page.url()).hash, '#app=/green/web');
      assert.match(await findings.first().textContent(), /label misspelled.*the cause of label_misspelled.*Do this/);
      assert.deepEqual(await page.locator('#app-parts dt').allTextContents(), ['Status', 'Labels', 'DNS names', 'Instances', 'VIPs', 'Ingress', 'Network policy']);
      assert.ok((await page.textContent('#app-parts')).includes(evil));
      assert.match(await page.textContent('#app-parts'), /HAPROXY_0_AUTH \(value not shown\).*HAPROXY_0_PATH \(empty\)/s);
      assert.equal(await page.locator('main img').count(), 0);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= width);
    });
  });
}

for (const width of [360, 1280]) {
  test(`at ${width} pixels, the first screen says which apps fail, since when, and for whom`, () => {
    const failure = {status: {...diagnosis('failed', 'crash_loop'), cause: `0 of 2 instances are usable ${evil}`}, usable: 0, wanted: 2, since_seconds: 74};
    const orders = appRow('/orders', 'orders', 0, failure);
    const search = appRow('/search', 'search', 2, {status: diagnosis('degraded', 'host_down'), usable: 1, since_seconds: 600});
    const clients = {callers: ['/green/web', 'host processes on 10.66.0.2'], failed_attempts: 120, total_attempts: 120};
    const call = (from, to, failed) => ({from, kind: 'app', to: `${to}:80/tcp`, apps: [to], open: 0, per_second: 1, failed_per_second: failed, nodes: []});
    const responses = minimalApi(undefined, {
      '/v1/status': {...status(), apps: {total: 4, failed: 1, degraded: 1, failing: [orders, search]}},
      '/v1/apps': (query) => [...apps, search, query.get('nodes') === 'all' ? appRow('/orders', 'orders', 0, {...failure, ...clients}) : orders],
      '/v1/nodes': {nodes: [node(1, {self: true}), node(2, {hostname: 'agent2.example.org'})]},
      '/v1/calls': {calls: [call('web.green', 'orders', 2), call('web.green', 'db.blue', 0)], more: 0}});
    return onPage(responses, {viewport: {width, height: 800}}, async (page) => {
      const first = page.locator('#failing-apps li').first();
      await first.filter({hasText: 'Affects'}).waitFor();
      assert.equal(await page.textContent('#health-title'), '1 of 4 apps has failed, and 1 is degraded');
      assert.match(await first.textContent(), /^\/orders failed for 74 s, 0 of 2 usable0 of 2 .*\/green\/web, host processes on agent2.example.org \(10.66.0.2\).*120 of 120/);
      const last = await page.locator('#failing-apps li').nth(1).boundingBox();
      assert.ok(last.y + last.height < 800);
      assert.deepEqual(await page.locator('#apps-list .dot').evaluateAll((dots) => dots.map((dot) => dot.dataset.state)), ['bad', 'warn', 'good', 'good']);
      assert.equal(await page.textContent('#nodes-list li:nth-child(2) a'), 'agent2.example.org');
      await page.locator('.box[data-state=bad]', {hasText: '/orders'}).waitFor();
      const color = (to) => page.locator(`#calls-all path[data-to="${to}"]`).evaluate((line) => getComputedStyle(line).stroke);
      assert.notEqual(await color('orders'), await color('db.blue'));
      assert.equal(await page.locator('main img').count(), 0);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= width);
    });
  });
}

test('the VIP of an app in a crash loop has a red row, also while it has no task', () => {
  const crashing = (name) => appRow(`/${name}`, name, 0, {status: diagnosis('failed', 'crash_loop'), wanted: 2, since_seconds: 40, vips: [`${name}.marathon:80/tcp`]});
  const unrouted = appRow('/web', 'web', 3, {status: diagnosis('failed', 'route_errors'), since_seconds: 40, vips: ['web.marathon:80/tcp']});
  const problems = [{kind: 'vips_empty', level: 'bad', text: '2 VIPs have no usable backend: cart.marathon:80, orders.marathon:80', since_seconds: 40}];
  const responses = minimalApi([vip('web.marathon'), vip('cart.marathon', [1], {id: 2})],
      {'/v1/status': {...status(), problems, apps: {total: 3, failed: 3, degraded: 0, failing: [crashing('orders'), crashing('cart'), unrouted]}}});
  return onPage(responses, {}, async (page) => {
    await page.locator('#vips-list li').first().waitFor();
    const rows = await page.locator('#vips-list summary').evaluateAll((all) => all.map((row) => `${row.querySelector('b').textContent} ${row.querySelector('.dot').dataset.state}`));
    assert.deepEqual(rows, ['cart.marathon:80 bad', 'orders.marathon:80 bad', 'web.marathon:80 good']);
    assert.equal(await page.locator('#figures div', {hasText: 'VIPs'}).locator('dd span').textContent(), '3');
    await page.locator('#health a[href*="orders.marathon"]').click();
    await page.locator('#vips-list details[open]', {hasText: 'the cause of crash_loop'}).waitFor();
  });
});

test('the port of an IPv6 VIP stays on one line', () => {
  const vips = Array.from({length: 20}, (_, i) => ({...vip(`db${i}.marathon`, [1], {id: i + 1, port: 5432}), address: `[fd01:c::${'47b4:b4e5:3c28:f6da0'.slice(0, i + 1)}]:5432`}));
  return onPage(minimalApi(vips), {viewport: {width: 1280, height: 800}}, async (page) => {
    await page.locator('#vips-list li').nth(19).waitFor();
    const lineCounts = await page.locator('#vips-list .address').evaluateAll((addresses) => addresses.map((address) => {
      const texts = document.createTreeWalker(address, NodeFilter.SHOW_TEXT), range = document.createRange();
      while (texts.nextNode()) {
        if (!texts.currentNode.data.endsWith('5432')) continue;
        range.selectNodeContents(texts.currentNode);
        range.setStart(texts.currentNode, texts.currentNode.length - 4);
      }
      return range.getClientRects().length;
    }));
    assert.deepEqual(lineCounts, Array(20).fill(1));
  });
});

test("a node's own fault is the headline, and replaces the rows of the apps that it affects", () => {
  const lost = appRow('/search', 'search', 1, {status: diagnosis('failed', 'cut_off'), since_seconds: 40});
  const orders = appRow('/orders', 'orders', 0, {status: diagnosis('failed', 'crash_loop'), since_seconds: 90,
    callers: ['/shop'], failed_attempts: 60, total_attempts: 60, facts: [{kind: 'refused', failed: 60}]});
  const problems = [{kind: 'cut_off', level: 'bad', text: 'No other node is reachable', since_seconds: 40}];
  const responses = minimalApi(undefined, {'/v1/status': {...status(), problems, apps: {total: 2, failed: 2, degraded: 0, failing: [lost, orders]}}});
  return onPage(responses, {}, async (page) => {
    await page.locator('#health-title', {hasText: 'This node is partitioned'}).waitFor();
    assert.deepEqual(await page.locator('#failing-apps a').allTextContents(), ['/orders']);
    assert.match(await page.textContent('#health'), /No other node.*\/orders.*60 refused/s);
  });
});

test("the headline counts an app that only other nodes' clients cannot reach", () => {
  const unreachable = appRow('/orders', 'orders', 1, {status: diagnosis('failed', 'connection_refused'), since_seconds: 40});
  const responses = minimalApi(undefined, {'/v1/status': {...status(), apps: {total: 3, failed: 0, degraded: 0, failing: []}},
    '/v1/apps': (query) => [...apps, query.get('nodes') === 'all' ? unreachable : appRow('/orders', 'orders', 1)]});
  return onPage(responses, {}, (page) => page.locator('#health-title', {hasText: '1 of 3 apps has failed'}).waitFor());
});

test('the policy section and the service map show denials with app IDs, in their own color', () => {
  const call = (kind, from) => ({from, kind, to: 'blue-db.marathon:5432/tcp', apps: ['db.blue'], open: 1, per_second: 1, nodes: ['10.66.0.1']});
  const responses = minimalApi(undefined, {'/v1/apps': apps, '/v1/status': {...status(), policy: true},
    '/v1/policy': {apps: [{app: 'db.blue', group: 'blue-db', allow: 'blue-web:5432', enforced: true}], denied: [denial], problems: []},
    '/v1/calls': {calls: [call('app', 'web.blue'), call('denied', 'web.green')], more: 0}});
  return onPage(responses, {}, async (page) => {
    await page.locator('#policy-rows a[href="#app=/blue/db"]').waitFor();
    assert.match(await page.textContent('#policy-notes [data-kind=denied]'), /\/green\/web.*\/blue\/db.*5432/);
    await page.locator('.box', {hasText: '/green/web (denied)'}).waitFor();
    const color = (kind) => page.locator(`#calls-all path[data-kind=${kind}]`).evaluate((line) => getComputedStyle(line).stroke);
    assert.notEqual(await color('denied'), await color('app'));
  });
});
