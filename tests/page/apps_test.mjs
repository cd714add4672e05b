// The list of apps, the diagnosis of one app, and network policy.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {onPage} from './browser.mjs';
import {diagnosis, minimalApi, report, status, vip} from './samples.mjs';

const evil = '<img src=x onerror=alert(1)>';
const apps = [{id: '/blue/db', name: 'db.blue', tasks: 1}, {id: '/green/web', name: 'web.green', tasks: 2}];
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
      assert.deepEqual(await page.locator('#apps-list small').allTextContents(), ['label misspelled', '1 task']);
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
