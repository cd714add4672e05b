// The page's filters, and the restoration of a view from its URL.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {afterNextPoll, onPage} from './browser.mjs';
import {appRow, cluster, minimalApi, node, report, task, vip} from './samples.mjs';

const kTaskId = 'blue_db.instance-18d7efa8-0b6b-11f2-aaa3-400fb5246ee4._app.1';
const names = (page) => page.locator('#vips-list details').evaluateAll((all) => all.map((row) => row.dataset.name.split('.')[0]));
const call = (from, to, more = {}) => ({from, kind: 'app', to: `${to}.marathon:80/tcp`, apps: [to], open: 1, per_second: 2, nodes: [], ...more});

function site() {
  const vips = [{...vip('web.marathon'), apps: ['web']}, {...vip('blue-db.marathon', [1], {id: 2, port: 5432}), apps: ['db.blue']}];
  const tasks = [task('db.blue', {id: kTaskId, app: '/blue/db', ports: [{vips: ['blue-db.marathon:5432/tcp']}]})];
  return minimalApi(vips, {
    '/v1/apps': [appRow('/web', 'web', 3, {vips: ['web.marathon:80/tcp']}), appRow('/blue/db', 'db.blue', 1, {vips: ['blue-db.marathon:5432/tcp']}), appRow('/shop', 'shop', 1)],
    '/v1/nodes': {nodes: [node(1, {self: true, hostname: 'agent1.example.org'}), node(3, {hostname: 'agent3.example.org'})]},
    '/v1/tasks': (query) => tasks.filter(({id, agent_addresses: [host]}) => id.includes(query.get('contains')) || host === query.get('node')),
    '/v1/records': (query) => ({records: ['web.marathon.l4lb.thisdcos.directory', 'db-blue.marathon.mesos']
      .filter((name) => name.includes(query.get('contains'))).map((name) => ({name, type: 'A', data: '10.0.0.1'})), more: false}),
    '/v1/calls': {calls: [call('shop', 'web'), call('db.blue', 'web', {kind: 'denied', per_second: 7})], more: 0}});
}

test('every filter finds a task by its ID or a part of it', () => onPage(site(), {}, async (page) => {
  await page.locator('.box').first().waitFor();
  for (const input of ['#apps-filter', '#vips-filter', '#nodes-filter', '#calls-find', '#lookup-name']) {
    for (const text of [kTaskId, '18d7efa8']) {
      await page.fill(input, text);
      const row = page.locator('section', {has: page.locator(input)}).locator('.found-tasks tbody tr');
      await row.waitFor();
      assert.deepEqual(await row.locator('a').allTextContents(), [kTaskId, '/blue/db', '10.66.0.1', 'blue-db.marathon:5432/tcp']);
      await page.fill(input, '');
      await row.waitFor({state: 'hidden'});
    }
  }
}));

test('a filter that matches a name does not make the daemon search its tasks', () => onPage(site(), {}, async (page) => {
  await page.locator('#apps-list li').first().waitFor();
  const searches = [];
  page.on('request', (request) => request.url().includes('/v1/tasks') && searches.push(request.url()));
  await page.fill('#vips-filter', 'web');
  await page.fill('#apps-filter', 'web');
  await afterNextPoll(page);
  assert.deepEqual(searches, []);
}));

test('the filters accept the names that the page and the commands print', () => onPage(site(), {}, async (page) => {
  await page.locator('#apps-list li').first().waitFor();
  const webNames = ['web.marathon:80', 'web.marathon:80/tcp', '/web', 'http://web.marathon.l4lb.thisdcos.directory:80/x', '_http._web._tcp.marathon.mesos.'];
  const dbNames = ['/blue/db', 'db.blue', 'blue_db', 'db-blue.marathon.autoip.dcos.thisdcos.directory', 'db-blue-e48kw-s1.marathon.slave.mesos'];
  for (const [texts, vipName, app] of [[webNames, 'web', '/web'], [dbNames, 'blue-db', '/blue/db']]) {
    for (const text of texts) {
      await page.fill('#vips-filter', text);
      await page.fill('#apps-filter', text);
      assert.deepEqual([await names(page), await page.locator('#apps-list a').allTextContents()], [[vipName], [app]], text);
    }
  }
  await page.fill('#vips-filter', 'agent3.example');
  assert.deepEqual(await names(page), ['web']);
  await page.fill('#apps-filter', 'nothing');
  assert.equal(await page.isVisible('#apps-empty'), true);
  for (const [text, name] of [['web.marathon:80/tcp', 'l4lb'], ['/blue/db', 'db-blue']]) {
    await page.fill('#lookup-name', text);
    await page.locator('#lookup-rows tr', {hasText: name}).waitFor();
  }
}));

test('a link can use any name of an app, a VIP or a node', () => onPage(site(), {}, async (page) => {
  const go = (hash) => page.evaluate((text) => { location.hash = text; }, hash);
  await go('#calls=/shop');
  await page.locator('.box[data-chosen=true][data-key=shop]').waitFor();
  await go('#vip=web.marathon.l4lb.thisdcos.directory:80');
  await page.locator('details[data-name^=web][open]').waitFor();
  await go('#node=agent1.example.org');
  await page.locator('#tasks-rows tr').waitFor();
  await page.locator('#nodes-list li.named', {hasText: 'agent1.example.org'}).waitFor();
  await go('#app=/shop');
  await page.locator('#vips-empty[data-reason=none_selected]', {hasText: '/shop'}).waitFor();
}));

test('a backend from DNS shows its source instead of a task, and the filter matches it', () => {
  const joined = vip('web.marathon', [1, 0]), shown = report(joined);
  joined.backend[1].source = shown.backends[1].source = 'srv:_http._tcp.web.example';
  return onPage(minimalApi([joined, vip('api.marathon', [1], {id: 2})], {'/v1/diagnosis/vips': [shown]}), {}, async (page) => {
    await page.locator('summary').nth(1).waitFor();
    await page.fill('#vips-filter', '_tcp.web.example');
    assert.deepEqual(await names(page), ['web']);
    await page.click('summary');
    await page.locator('.inside td', {hasText: 'srv:_http._tcp.web.example'}).waitFor();
    assert.deepEqual(await page.locator('.inside td a[href]').allTextContents(), ['web.marathon.1']);
  });
});

test('a reload restores the filters, the lookup, the sort order and the expanded parts', () => onPage(site(), {}, async (page) => {
  const inputs = {'#apps-filter': 'we', '#vips-filter': 'marathon &#', '#nodes-filter': 'agent3', '#calls-find': 'shop', '#lookup-name': 'web'};
  await page.locator('.box').first().waitFor();
  await page.click('details[data-name^=web] summary');
  await page.click('.sort label:has([value=rate])');
  for (const [input, text] of Object.entries(inputs)) await page.fill(input, text);
  await page.click('#calls-open');
  await page.click('#apps-list a');
  await page.reload();
  await page.locator('#lookup-rows tr').waitFor();
  await page.locator('#apps-list li').waitFor();
  assert.equal(await page.isVisible('#calls-inside'), false);
  await page.click('#calls-open');
  await page.locator('.box').first().waitFor();
  for (const [input, text] of Object.entries(inputs)) assert.equal(await page.inputValue(input), text, input);
  assert.equal(await page.isChecked('[name=sort][value=rate]'), true);
  assert.equal(new URL(page.url()).hash, '#app=/web');
  await page.fill('#vips-filter', '');
  await page.locator('details[data-name^=web][open] tbody tr').first().waitFor();
}));

test('"Show in service map" brings the map on screen, each time', () => {
  const responses = site();
  responses['/v1/vips'] = [...responses['/v1/vips'], ...Array.from({length: 40}, (_, i) => vip(`z${i}.marathon`, [1], {id: i + 3}))];
  return onPage(responses, {}, async (page) => {
    await page.click('details[data-name^=web] summary');
    for (let i = 0; i < 2; ++i) {
      await page.getByText('Show in service map').click();
      const box = page.locator('.box[data-chosen=true]');
      await box.waitFor();
      await afterNextPoll(page);
      const {y, height} = await box.boundingBox();
      assert.ok(y >= 0 && y + height <= page.viewportSize().height, String(y));
    }
    assert.match(await page.textContent('.box[data-chosen=true] small'), /^2\.0\/s/);  // without the denied calls
    assert.equal(await page.isVisible('#calls-window'), true);
    await page.fill('#calls-find', 'nothing');
    await page.keyboard.press('Enter');
    await page.locator('#calls-unknown:not(:empty)').waitFor();
    await page.click('#calls-back');
    assert.equal(await page.textContent('#calls-unknown'), '');
  });
});

test('long app IDs and host names keep their end', () => {
  const ids = ['blue', 'green'].map((end) => `/production/payments/eu-west-1/public-gateway-${end}`);
  const responses = minimalApi(undefined, {'/v1/apps': ids.map((id, i) => appRow(id, `app${i}`, 1)), '/v1/calls': {calls: [call('app0', 'app1')], more: 0},
    '/v1/nodes': {nodes: [node(1, {hostname: 'mesos-agent-production-eu-west-0017.example.org'})]}});
  return onPage(responses, {}, async (page) => {
    await page.locator('.box b', {hasText: /-green$/}).waitFor();
    const cut = await page.locator('.nodes a, .box b').evaluateAll((all) =>
      all.filter((one) => one.scrollWidth > one.clientWidth || one.scrollHeight > one.clientHeight + 2).map((one) => one.textContent));
    assert.deepEqual(cut, []);
  });
});

test('the focus stays in the VIP when the focused backend disappears', () => onPage(minimalApi(), {}, async (page, responses) => {
  await page.click('summary');
  const link = page.locator('.inside td a', {hasText: 'web.marathon.3'});
  await link.focus();
  responses['/v1/vips'] = [vip('web.marathon', [1, 1])];
  await link.waitFor({state: 'detached'});
  assert.equal(await page.evaluate(() => document.activeElement.className), 'inside');
}));

test('on a phone, a VIP shows that it expands, and links are large enough to tap', () => onPage(cluster(), {viewport: {width: 360, height: 740}}, async (page) => {
  await page.locator('#apps-list li').first().waitFor();
  assert.equal(await page.locator('summary .turn').first().isVisible(), true);
  await page.locator('summary').nth(1).click();
  await page.locator('.inside td a').first().waitFor();
  const small = await page.locator('a[href]:visible').evaluateAll((links) => links.filter((link) => link.getBoundingClientRect().height < 30).map((link) => link.textContent));
  assert.deepEqual(small, []);
}));
