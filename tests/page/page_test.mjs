// Browser tests of the status page, against a stub server or, with MUSTER_PAGE_URL, a real daemon. Run by tests/page/run.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {healthIs, onPage, visit} from './browser.mjs';
import {cluster, node, minimalApi, status, vip} from './samples.mjs';
import {checkRunbook} from './runbook_checks.mjs';
import {kPolicy} from './stand_in.mjs';

const details = (page) => page.locator('#health-details li > :first-child').allTextContents();
const durations = (page) => page.locator('#health-details small').allTextContents();
const backendKinds = (rows) => rows.locator('td:nth-child(2)').evaluateAll((cells) => cells.map((cell) => cell.dataset.kind));
const names = (page) => page.locator('#vips-list details').evaluateAll((all) => all.map((d) => d.dataset.name.split('.')[0]));

test('a healthy cluster has a one-line status', () => onPage(minimalApi(), {}, async (page) => {
  await healthIs(page, 'healthy');
  assert.equal(await page.getAttribute('#health', 'data-level'), 'good');
  assert.match((await details(page))[0], /10\.66\.0\.250:5050/);
  assert.equal(await page.textContent('.vip b'), 'web.marathon:80');
  assert.equal(await page.textContent('.backs span:last-child'), '3');
}));

test('without a node list, the page reports that gossip is disabled', () => onPage(minimalApi(), {}, async (page) => {
  await page.locator('#nodes-empty[data-reason=gossip_disabled]').waitFor();
  assert.equal(await page.locator('#nodes-list li').count(), 0);
  assert.equal(await page.locator('#figures dt', {hasText: 'Nodes'}).count(), 0);
  assert.equal(await page.isVisible('#changes-section'), false);
}));

test('an empty node list without gossip also reports that gossip is disabled', () => {
  const responses = minimalApi([], {'/v1/nodes': {nodes: []}, '/v1/status': {...status(), gossip: {enabled: false}}});
  return onPage(responses, {}, (page) => page.locator('#nodes-empty[data-reason=gossip_disabled]').waitFor());
});

test('a follower shows its publisher', () => {
  const responses = minimalApi([], {'/v1/nodes': {nodes: [node(1, {self: true}), node(2, {publisher: true, observer: true})]}});
  responses['/v1/status'].observation = {source: 'node x', state: '', master: '', last_event_seconds: null, last_error: ''};
  return onPage(responses, {}, async (page) => {
    await healthIs(page, 'healthy');
    assert.match((await details(page))[0], /10\.66\.0\.2/);
    await page.locator('#figures div', {hasText: '10.66.0.2'}).waitFor();
  });
});

test('a node that is not ready shows the reasons', () => {
  const cluster = {...status().cluster, complete: false};
  const responses = minimalApi([], {'/v1/status': {...status(), cluster, ready: false, not_ready: ['no complete state from a master yet: connection refused']}});
  return onPage(responses, {}, async (page) => {
    await healthIs(page, 'not_ready');
    assert.deepEqual(await details(page), ['No complete state from a master yet: connection refused']);
    await page.locator('#vips-empty[data-reason=no_state]').waitFor();
  });
});

test('problems determine the headline, and each shows its text and duration', () => {
  const problems = [{kind: 'cut_off', level: 'bad', text: 'This node is cut off: <b>no</b> other answers', since_seconds: 600},
    {kind: 'tasks_held', level: 'warn', text: '40 tasks are held', since_seconds: null}];
  const responses = minimalApi([vip('web.marathon'), vip('mail.marathon', [], {id: 2})], {'/v1/status': {...status(), problems}});
  return onPage(responses, {}, async (page) => {
    await healthIs(page, 'unhealthy');
    assert.equal(await page.getAttribute('#health', 'data-level'), 'bad');
    assert.deepEqual(await details(page), ['This node is cut off: <b>no</b> other answers', '40 tasks are held']);
    assert.deepEqual((await durations(page)).map((text) => text.includes('10 min')), [true, false]);
    assert.deepEqual(await names(page), ['mail', 'web']);
    responses['/v1/status'].problems = problems.slice(1);
    await healthIs(page, 'degraded');
    assert.equal(await page.getAttribute('#health', 'data-level'), 'warn');
    responses['/v1/status'].problems = [];
    await healthIs(page, 'healthy');
  });
});

test('nodes that are down come first, and nodes that left are not counted', () => {
  const nodes = {nodes: [node(1, {self: true}), node(2, {status: 'host_down'}), node(3, {status: 'daemon_down'}), node(4, {status: 'left'})]};
  return onPage(minimalApi([], {'/v1/nodes': nodes}), {}, async (page) => {
    await page.locator('#nodes-list li').nth(3).waitFor();
    assert.deepEqual(await page.locator('#nodes-list .dot').evaluateAll((dots) => dots.map((dot) => dot.getAttribute('aria-label'))),
      ['host_down', 'daemon_down', 'alive', 'left']);
    assert.deepEqual((await page.textContent('#nodes-count')).match(/\d+/g), ['1', '3']);
  });
});

test('the page detects an unreachable daemon and its recovery', () => {
  const responses = minimalApi();
  return onPage(responses, {}, async (page) => {
    await healthIs(page, 'healthy');
    await page.route('**/v1/*', (route) => route.abort());
    await healthIs(page, 'unreachable');
    assert.match((await durations(page))[0], /\d+ s/);
    await page.unroute('**/v1/*');
    await healthIs(page, 'healthy');
  });
});

test('changes after a daemon restart replace the old ones, although their IDs repeat', () => {
  const at = Date.now() / 1000;
  const responses = minimalApi([], {'/v1/changes': {changes: [{id: 1, at: at - 600, what: 'other', text: 'before the restart'}]}});
  return onPage(responses, {}, async (page) => {
    await page.getByText('before the restart').waitFor();
    responses['/v1/changes'] = {changes: [{id: 1, at, what: 'other', text: 'after it'}]};
    await page.getByText('after it').waitFor();
    assert.equal(await page.locator('#changes-list li').count(), 1);
  });
});

test('a long Mesos poll interval is not a problem', () => {
  const slow = status();
  Object.assign(slow.observation, {state: 'polling', last_event_seconds: 500, poll_interval_seconds: 600});
  return onPage(minimalApi([vip('web.marathon')], {'/v1/status': slow}), {}, (page) => healthIs(page, 'healthy'));
});

test('markup in names is rendered as text', () => {
  const evil = '<img src=x onerror=alert(1)><script>alert(2)</script>';
  const responses = minimalApi([{...vip('x'), vip: evil, address: '"><svg onload=alert(3)>'}], {
    '/v1/status': {...status(), observation: {...status().observation, master: evil}, node: {addresses: [evil]}},
    '/v1/nodes': {nodes: [node(1, {id: evil, endpoints: [evil], status: evil, version: evil})]},
    '/v1/changes': {changes: [{id: 1, at: Date.now() / 1000, what: evil, text: evil}]},
    '/v1/records': {records: [{name: evil, type: evil, data: evil}], more: false},
  });
  return onPage(responses, {}, async (page) => {
    await page.fill('#lookup-name', 'x');
    await page.locator('#lookup-rows tr').waitFor();
    for (const place of ['.vip b', '#changes-list li', '#lookup-rows td', '#nodes-list .mono', '#health-details']) {
      assert.ok((await page.textContent(place)).includes('<img src=x onerror=alert(1)>'), place);
    }
    assert.equal(await page.locator('main img, main script, main .vip svg').count(), 0);
  });
});

test('a VIP expands by keyboard and shows a draining backend', () => onPage(minimalApi([vip('web.marathon', [1, 0, 1])]), {}, async (page) => {
  await page.locator('summary').focus();
  await page.keyboard.press('Enter');
  const rows = page.locator('.inside tbody tr');
  await rows.first().waitFor();
  assert.deepEqual(await backendKinds(rows), ['ok', 'unhealthy', 'ok']);
  assert.equal(await page.textContent('.backs span:last-child'), '2 of 3');
  await page.getByText('muster trace web.marathon:80').waitFor();
}));

test('nodes with a role come first, and other nodes have no note', () => {
  const nodes = {nodes: [node(1), node(2, {self: true}), node(3, {publisher: true, observer: true}), node(4)]};
  return onPage(minimalApi([], {'/v1/nodes': nodes}), {}, async (page) => {
    await page.locator('#nodes-list li').nth(3).waitFor();
    assert.deepEqual(await page.locator('#nodes-list li').allInnerTexts().then((all) => all.map((text) => text.split(/\s*\n\s*/))),
      [['10.66.0.2', 'this node'], ['10.66.0.3', 'publisher'], ['10.66.0.1'], ['10.66.0.4']]);
  });
});

test('an empty VIP list explains how to add a label', () => onPage(minimalApi([]), {}, (page) => page.locator('#vips-empty[data-reason=no_vips]', {hasText: 'VIP_0'}).waitFor()));

test('an open VIP stays open, and keeps the focus, while its backends change', () => {
  const responses = minimalApi();
  const reports = responses['/v1/diagnosis/vips'];
  // The backends change as the VIP opens, so its details are newer than the list until the next poll.
  responses['/v1/diagnosis/vips'] = (query) => {
    responses['/v1/vips'] = [vip('api.marathon', [1], {id: 2}), vip('web.marathon', [1, 1, 1, 1])];
    return reports(query);
  };
  return onPage(responses, {}, async (page) => {
    await page.locator('summary').click();
    await page.locator('.inside tbody tr').nth(3).waitFor();
    await page.locator('summary').nth(1).waitFor();
    assert.deepEqual(await names(page), ['api', 'web']);
    assert.equal(await page.evaluate(() => document.activeElement.closest('details').dataset.name.split('.')[0]), 'web');
  });
});

test('the filter matches name, address and backend, and "/" focuses it', () => {
  const vips = [vip('web.marathon', [1, 1]), vip('api.marathon', [1], {id: 7}), vip('dns.data', [1], {protocol: 'udp', port: 53, id: 9})];
  return onPage(minimalApi(vips), {}, async (page) => {
    await page.locator('summary').nth(2).waitFor();
    await page.keyboard.press('/');
    for (const [typed, expected] of [['DNS', ['dns']], ['udp data', ['dns']], ['31007', ['api']], ['11.1.', ['web']], ['nothing', []], ['', ['api', 'dns', 'web']]]) {
      await page.keyboard.press('ControlOrMeta+a');
      await page.keyboard.press('Delete');
      await page.keyboard.type(typed);
      assert.deepEqual(await names(page), expected, typed);
    }
  });
});

test('ten thousand VIPs are paginated and can be filtered', () => {
  const vips = Array.from({length: 10_000}, (_, i) => vip(`app${String(i).padStart(5, '0')}.marathon`, [1, 1, 1, 1], {port: 1 + i, id: i}));
  return onPage(minimalApi(vips), {}, async (page) => {
    await page.locator('summary').nth(99).waitFor();
    assert.equal(await page.locator('summary').count(), 100);
    await page.click('#vips-more');
    assert.equal(await page.locator('summary').count(), 200);
    await page.fill('#vips-filter', 'app09999');
    assert.deepEqual(await names(page), ['app09999']);
  });
});

test('a DNS lookup lists exact matches first, and explains an empty result', () => {
  const records = [{name: 'a-web.mesos.', type: 'A', data: '10.0.0.9'}, {name: 'web.mesos.', type: 'A', data: '10.0.0.1'}];
  const responses = minimalApi([], {'/v1/records': (query) => ({records: records.filter((r) => r.name.includes(query.get('contains'))), more: false})});
  return onPage(responses, {}, async (page) => {
    await page.fill('#lookup-name', 'web.mesos');
    await page.keyboard.press('Enter');
    await page.locator('#lookup-note', {hasText: /^2 /}).waitFor();
    assert.equal(await page.locator('#lookup-rows td').first().textContent(), 'web.mesos.');
    await page.fill('#lookup-name', 'example.com');
    await page.locator('#lookup-scroll').waitFor({state: 'hidden'});
    await page.locator('#lookup-note', {hasText: 'upstream'}).waitFor();
  });
});

test('a narrow screen does not scroll horizontally', () => onPage(cluster(), {viewport: {width: 360, height: 740}}, async (page) => {
  await page.locator('#nodes-list li').nth(5).waitFor();
  await page.locator('summary').nth(1).click();
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= 360);
}));

test('with a real daemon: the page has its security headers and shows the cluster', {skip: !process.env.MUSTER_PAGE_URL && 'MUSTER_PAGE_URL is not set'}, async () => {
  const url = process.env.MUSTER_PAGE_URL;
  const reply = await fetch(url);
  assert.equal(reply.headers.get('content-security-policy'), kPolicy);
  assert.equal(reply.headers.get('x-content-type-options'), 'nosniff');
  assert.equal(reply.headers.get('content-encoding'), 'gzip');
  const same = await fetch(url, {headers: {'If-None-Match': reply.headers.get('etag')}});
  assert.equal(same.status, 304);
  const vips = await (await fetch(`${url}v1/vips`)).json();
  const all = await (await fetch(`${url}v1/vips?since=0`)).json();
  assert.deepEqual(all.vips.map((one) => one.vip).sort(), vips.map((one) => one.vip).sort());
  const next = await (await fetch(`${url}v1/vips?since=${all.since}&open=${all.vips[0].id}`)).json();
  assert.deepEqual([next.all, next.gone, next.open.length], [false, [], 1]);
  const first = await (await fetch(`${url}v1/vips?since=0&first=1`)).json();
  assert.deepEqual([first.since === 0, first.vips.length, first.more ?? 0], vips.length > 1 ? [true, 1, vips.length - 1] : [false, 1, 0]);
  for (const wrong of ['since=0&first=', 'since=0&first=x', 'since=', 'since=-1', 'since=1x', 'since=1&open=a', `since=1&open=${Array.from({length: 21}, (_, i) => i)}`]) {
    assert.equal((await fetch(`${url}v1/vips?${wrong}`)).status, 400, wrong);
  }
  await visit(url, {}, async (page) => {
    await healthIs(page, 'healthy');
    assert.equal(await page.locator('#vips-list details').count(), vips.length);
    assert.ok(await page.locator('#changes-list li').count() > 0);
    await page.click('#apps-list a[href="#app=/web"]');
    await page.locator('#app-parts', {hasText: 'web.marathon.l4lb.thisdcos.directory'}).waitFor();
    await page.fill('#lookup-name', 'marathon.mesos');
    await page.locator('#lookup-rows tr').first().waitFor();
  });
});

test('with a real daemon: the runbook is rendered, and its anchors and links work', {skip: !process.env.MUSTER_PAGE_URL && 'MUSTER_PAGE_URL is not set'}, () =>
  visit(process.env.MUSTER_PAGE_URL, {viewport: {width: 390, height: 800}}, checkRunbook));
