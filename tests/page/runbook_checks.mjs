// Checks of /runbook. The build renders it, so the stand-in server cannot serve it.

import assert from 'node:assert/strict';
import {readFile} from 'node:fs/promises';

import {kRunbookSections} from '../../metrics/page/problems.js';
import {modules} from './browser.mjs';

const read = (path) => readFile(new URL(path, import.meta.url), 'utf8');

/** `page` shows the status page of a running daemon. */
export async function checkRunbook(page) {
  const base = page.url();
  await page.goto(`${base}runbook`);
  for (const selector of ['h1', 'h2', 'p', 'td', 'code', 'a[href^="#"]']) assert.ok(await page.locator(`main ${selector}`).count() > 0, selector);

  const released = (await read('runbook_anchors.txt')).split('\n').filter((line) => /^[a-z]/.test(line));
  const links = await page.locator('main a[href]').evaluateAll((all) => all.map((link) => link.getAttribute('href')));
  const ids = await page.locator('[id]').evaluateAll((all) => all.map(({id}) => id));
  const targets = [...released, ...kRunbookSections.values(), ...links.filter((href) => href.startsWith('#')).map((href) => href.slice(1))];
  assert.deepEqual(targets.filter((id) => !ids.includes(id)), [], 'missing anchors');
  assert.deepEqual(links.filter((href) => !/^(#|https?:)/.test(href)), [], 'links to pages that the daemon does not serve');

  const markup = /\]\(|\*\*|`|\|-{3}|<a id=/;
  const prose = await page.locator('main').evaluate((main) => {
    const copy = main.cloneNode(true);
    for (const code of copy.querySelectorAll('code')) code.remove();
    return copy.textContent;
  });
  assert.match(await read('../../docs/runbook.md'), markup);
  assert.doesNotMatch(prose, markup);

  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= page.viewportSize().width);
  await page.evaluate(modules('axe-core').source);
  assert.deepEqual(await page.evaluate(async () => (await window.axe.run(document, {preload: false})).violations.map(({id}) => id)), []);
}
