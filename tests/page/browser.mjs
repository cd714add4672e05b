// Helpers that open the status page in Chromium.

import assert from 'node:assert/strict';
import {createRequire} from 'node:module';
import {after, before} from 'node:test';

import {standIn} from './stand_in.mjs';

const kArguments = ['--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-sync',
  '--disable-background-networking', '--disable-component-update'];
export const modules = createRequire(`${process.env.MUSTER_PAGE_MODULES}/`);
const {chromium} = modules('playwright-core');
let browser;
before(async () => { browser = await chromium.launch({executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', headless: true, args: kArguments}); });
after(() => browser?.close());

/**
 * Runs `check` on a page whose API responses are `responses`. A request to another origin, or a console error, fails the
 * test.
 */
export async function onPage(responses, options, check) {
  const server = await standIn(responses);
  try {
    await visit(server.url, options, (page) => check(page, responses, server));
  } finally {
    server.close();
  }
}

/** `expectedErrors` matches the console errors that do not fail the test. */
export async function visit(url, options, check, expectedErrors = /404|ERR_FAILED/) {
  const page = await browser.newPage({viewport: {width: 1100, height: 900}, ...options});
  const errors = [];
  page.on('pageerror', (error) => errors.push(`error: ${error}`));
  page.on('console', (message) => { if (message.type() === 'error' && !expectedErrors.test(message.text())) errors.push(message.text()); });
  page.on('request', (request) => { if (!request.url().startsWith(url)) errors.push(`requested ${request.url()}`); });
  page.on('dialog', (dialog) => { errors.push('a dialog'); dialog.dismiss(); });
  try {
    await page.goto(url);
    await check(page);
    assert.deepEqual(errors, []);
  } finally {
    await page.close();
  }
}

/** Waits until the page's overall status is `kind`: healthy, waiting, degraded, unhealthy, not_ready, stale or unreachable. */
export const healthIs = (page, kind) => page.locator(`#health[data-kind=${kind}]`).waitFor();

/** Waits until the page has polled twice more, so that it has completely handled at least one response. */
export async function afterNextPoll(page) {
  for (let i = 0; i < 2; ++i) await page.waitForRequest('**/v1/status');
}
