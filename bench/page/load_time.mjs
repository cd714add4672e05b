// Measures how long the status page takes to show its first VIP, and all VIPs, at 1 Mbit/s.
// Usage: node load_time.mjs URL VIPS [SCREENSHOT]
// Prints {"first": ms, "all": ms}. Set CHROMIUM and MUSTER_PAGE_MODULES as tests/page/run does.

import {createRequire} from 'node:module';

const [url, vips, screenshot] = process.argv.slice(2);
const {chromium} = createRequire(`${process.env.MUSTER_PAGE_MODULES}/`)('playwright-core');
const browser = await chromium.launch({executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', headless: true,
  args: ['--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-sync', '--disable-background-networking']});
try {
  const page = await browser.newPage({viewport: {width: 1100, height: 900}});
  await page.goto('about:blank');
  const devtools = await page.context().newCDPSession(page);
  await devtools.send('Network.enable');
  await devtools.send('Network.emulateNetworkConditions', {offline: false, latency: 20, downloadThroughput: 125_000, uploadThroughput: 125_000});
  const began = Date.now();
  await page.goto(url, {waitUntil: 'commit'});
  await page.locator('#vips-list summary').first().waitFor();
  const first = Date.now() - began;
  await page.fill('#vips-filter', `app${Number(vips) - 1}`);
  await page.locator(`details[data-name^="app${Number(vips) - 1}."]`).waitFor();
  console.log(JSON.stringify({first, all: Date.now() - began}));
  if (screenshot) await page.screenshot({path: screenshot});
} finally {
  await browser.close();
}
