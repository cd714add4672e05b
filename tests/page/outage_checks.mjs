// The page during changes and outages of a real cluster. tests/page/run starts this file last, outside the cluster.

import assert from 'node:assert/strict';
import {execFileSync} from 'node:child_process';
import {test} from 'node:test';

import {afterNextPoll, healthIs, visit} from './browser.mjs';

const dev = (...words) => execFileSync(process.env.MUSTER_DEV, words, {encoding: 'utf8'});
const listing = () => JSON.parse(dev('ps', '--json'));
const onCluster = (check) => visit(listing().status_url, {}, async (page) => {
  page.setDefaultTimeout(90_000);
  await healthIs(page, 'healthy');
  await check(page);
}, /50[23]|ERR_/);

test('a task is found by a part of its ID, and its crash appears in the changes', () => onCluster(async (page) => {
  const [{id}] = await (await fetch(`${page.url()}v1/tasks?app=web`)).json();
  await page.fill('#vips-filter', id.slice(-24).toUpperCase());
  await page.locator('.found-tasks a', {hasText: id}).waitFor();
  dev('kill', '--app', '/web', '--instance', '1', '--signal', 'KILL');
  await page.locator('#changes-list li:has([data-state=bad])', {hasText: /\/web.*TASK_FAILED/}).waitFor();
}));

test("an app's card agrees with its VIP after scaling", () => onCluster(async (page) => {
  for (const instances of [5, 3]) {
    dev('scale', '/web', String(instances));
    await page.locator('.backs span:last-child', {hasText: new RegExp(`^${instances}$`)}).waitFor();
    await afterNextPoll(page);
    assert.match(await page.textContent('#apps-list small'), new RegExp(`^${instances} of`));
  }
}));

test('a stall of the daemon does not slow the detection of its next one', () => onCluster(async (page) => {
  const {pid} = listing().nodes[0];
  for (let i = 0; i < 2; ++i) {
    process.kill(pid, 'SIGSTOP');
    try {
      await page.locator('#health[data-kind=unreachable]').waitFor({timeout: 10_000});
    } finally {
      process.kill(pid, 'SIGCONT');
    }
    await healthIs(page, 'healthy');
  }
}));

test('a daemon that restarts during a master outage is not healthy until the master returns', () => onCluster(async (page) => {
  dev('master', 'kill');
  try {
    await page.locator('#changes-list li:has([data-state=bad])', {hasText: 'Mesos master'}).waitFor();
    dev('kill-agent', '1');
    await healthIs(page, 'unreachable');
    dev('start-agent', '1');
    await page.locator('#health:not([data-kind=unreachable])').waitFor();
    for (let i = 0; i < 40; ++i) {
      assert.notEqual(await page.getAttribute('#health', 'data-level'), 'good');
      await page.waitForTimeout(200);
    }
  } finally {
    dev('master', 'start');
  }
  await page.locator('#changes-list li:has([data-state=good])', {hasText: 'Mesos master'}).waitFor();
  await healthIs(page, 'healthy');
}));
