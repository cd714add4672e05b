// Accessibility of the status page: keyboard, screen readers and color schemes.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {healthIs, modules, onPage} from './browser.mjs';
import {cluster, node, minimalApi, status, task, vip} from './samples.mjs';

const {source: axe} = modules('axe-core');

/** Returns axe-core's violations, with one example element each. */
const violations = async (page) => {
  await page.evaluate(axe);
  return page.evaluate(async () => {
    const {violations: found} = await window.axe.run(document, {resultTypes: ['violations']});
    return found.map(({id, nodes}) => `${id}: ${nodes[0].html}`);
  });
};

for (const [name, options] of [['desktop, light', {colorScheme: 'light'}], ['phone, dark', {colorScheme: 'dark', viewport: {width: 360, height: 740}}]]) {
  test(`axe-core reports no violations: ${name}`, () => {
    const responses = {...cluster(), '/v1/tasks': [task('web.marathon'), task('web.marathon', {id: 'web.2', health: 'unhealthy'})]};
    const problems = [{kind: 'nodes_down', level: 'warn', text: "1 node's daemon is down: 10.66.0.11", since_seconds: 40}];
    responses['/v1/status'] = {...status(), edge: true, networks: true, problems};
    return onPage(responses, options, async (page) => {
      await healthIs(page, 'degraded');
      await page.locator('#edge-rows tr').first().waitFor();
      await page.locator('#networks-rows tr').first().waitFor();
      await page.evaluate(() => { location.hash = '#node=10.66.0.1&vip=web.marathon:80/tcp'; });
      await page.locator('#tasks-rows tr').nth(1).waitFor();
      await page.locator('.inside tbody td:nth-child(4) a[href]').first().waitFor();
      await page.fill('#lookup-name', 'web');
      await page.locator('#lookup-rows tr').first().waitFor();
      assert.deepEqual(await violations(page), []);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= page.viewportSize().width);
    });
  });
}

test('the focus stays on a VIP that moves, and goes to the heading when the VIP is removed', () => {
  const vips = (weight, many = 0) => [vip('web.marathon', [weight]), vip('api.marathon', [1], {id: 2}),
    ...Array.from({length: many}, (_, i) => vip(`a${i}.marathon`, [], {id: i + 3}))];
  const responses = minimalApi(vips(1));
  return onPage(responses, {}, async (page) => {
    const summary = page.locator('details[data-name^="web"] summary');
    const focused = () => page.evaluate(() => document.activeElement.closest('details')?.dataset.name.split('.')[0] ?? document.activeElement.id);
    await summary.focus();
    await page.evaluate(() => document.activeElement.addEventListener('blur', () => { window.lost = true; }));
    responses['/v1/vips'] = vips(0);  // an unhealthy VIP sorts first
    await page.locator('#vips-list li:first-child details[data-name^="web"]').waitFor();
    responses['/v1/vips'] = vips(1, 150);  // 150 worse VIPs push it off the first page
    await page.locator('details[data-name^="a2."]').waitFor();
    assert.equal(await focused(), 'web');
    assert.equal(await page.evaluate(() => window.lost), undefined);
    responses['/v1/vips'] = vips(1).slice(1);
    await summary.waitFor({state: 'detached'});
    assert.equal(await focused(), 'vips');
  });
});

test('a screen reader announces changes, but not elapsed time', () => {
  let age = 100;
  const problem = {kind: 'state_old', level: 'warn', text: 'The last good state is served'};
  const responses = minimalApi(undefined, {'/v1/status': () => ({...status(), uptime_seconds: age, problems: [{...problem, since_seconds: age += 7}]})});
  return onPage(responses, {}, async (page) => {
    // The service map announces its first result, so listen only after that.
    await page.locator('#calls-note', {hasText: 'VIP'}).waitFor({state: 'attached'});
    await page.evaluate(() => {
      window.announcements = [];
      const live = document.querySelectorAll('[role=status], [aria-live], [role=alert]');
      for (const one of live) new MutationObserver(() => window.announcements.push(one.textContent)).observe(one, {subtree: true, childList: true, characterData: true});
    });
    const shown = await page.textContent('#health small');
    await page.locator('#health small', {hasNotText: shown}).waitFor();
    assert.deepEqual(await page.evaluate(() => window.announcements), []);
    problem.text = 'Nothing is known';
    await page.getByText('Nothing is known').first().waitFor();
    assert.deepEqual(await page.evaluate(() => window.announcements), [`${await page.textContent('#health-title')}. Nothing is known`]);
  });
});

test('the DNS lookup is reachable by keyboard, and long lists scroll by keyboard', () => {
  const changes = Array.from({length: 200}, (_, i) => ({id: 200 - i, at: Date.now() / 1000 - i, what: 'other', text: `change ${i}`}));
  const responses = minimalApi(Array.from({length: 100}, (_, i) => vip(`app${i}.marathon`, [1], {id: i})), {'/v1/changes': {changes}, '/v1/nodes': {nodes: [node(1)]}});
  return onPage(responses, {}, async (page) => {
    await page.locator('#changes-list li').nth(199).waitFor();
    for (let i = 0; i < 4; ++i) await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    assert.equal(await page.evaluate(() => document.activeElement.id), 'lookup-name');
    for (let i = 0; i < 2; ++i) await page.keyboard.press('Tab');
    assert.equal(await page.evaluate(() => document.activeElement.id), 'changes-scroll');
    await page.keyboard.press('End');
    // waitForFunction cannot poll under the page's Content-Security-Policy.
    let top = 0;
    for (let i = 0; i < 100 && top < 1000; ++i) {
      await page.waitForTimeout(50);
      top = await page.evaluate(() => document.activeElement.scrollTop);
    }
    assert.ok(top > 1000, String(top));
  });
});

test('every state marker is visible in forced-colors mode', () => {
  const responses = minimalApi([vip('good.marathon', [1, 0]), vip('bad.marathon', [], {id: 2})], {'/v1/nodes': {nodes: [node(1), node(2, {status: 'left'})]}});
  return onPage(responses, {forcedColors: 'active'}, async (page) => {
    await page.locator('#nodes-list li').nth(1).waitFor();
    const invisible = await page.evaluate(() => [...document.querySelectorAll('.dot, .blocks i')].filter((mark) => {
      const {backgroundColor, borderTopColor, borderTopWidth} = getComputedStyle(mark);
      const background = getComputedStyle(document.documentElement).backgroundColor;
      return backgroundColor === background && (borderTopWidth === '0px' || borderTopColor === background);
    }).map((mark) => mark.outerHTML));
    assert.deepEqual(invisible, []);
  });
});

for (const colorScheme of ['light', 'dark']) {
  test(`text has sufficient contrast: ${colorScheme}`, () => onPage(cluster(), {colorScheme}, async (page) => {
    await page.locator('#nodes-list li').nth(5).waitFor();
    const poor = await page.evaluate(() => {
      const parse = (color) => color.match(/[\d.]+/g).map(Number);
      const luminance = ([r, g, b]) => [r, g, b].map((c) => c / 255).map((c) => (c <= 0.03928 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4))
        .reduce((sum, c, i) => sum + c * [0.2126, 0.7152, 0.0722][i], 0);
      const background = (e) => { for (; e; e = e.parentElement) { const c = parse(getComputedStyle(e).backgroundColor); if (c.length < 4 || c[3] > 0) return c; } return [255, 255, 255]; };
      const out = [];
      for (const e of document.querySelectorAll('h1, h2, li, dt, dd, small, b, p, summary span, a')) {
        if (![...e.childNodes].some((n) => n.nodeType === 3 && n.data.trim()) || e.getClientRects().length === 0) continue;
        const [a, b] = [luminance(parse(getComputedStyle(e).color)), luminance(background(e))].sort((x, y) => y - x);
        const ratio = (a + 0.05) / (b + 0.05);
        if (ratio < 4.5) out.push(`${e.textContent.slice(0, 30)}: ${ratio.toFixed(2)}`);
      }
      return out;
    });
    assert.deepEqual(poor, []);
  }));
}
