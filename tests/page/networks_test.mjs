// The overlay networks section.

import assert from 'node:assert/strict';
import {test} from 'node:test';

import {afterNextPoll, healthIs, onPage} from './browser.mjs';
import {networks, node, minimalApi, status} from './samples.mjs';

const withNetworks = {'/v1/status': {...status(), networks: true}};

test('all nodes of a network are listed, problems first, with the nodes that do not participate', () => {
  const answer = networks();
  return onPage(minimalApi(undefined, {...withNetworks, '/v1/networks': () => answer}), {}, async (page) => {
    const rows = page.locator('#networks-rows tr');
    await rows.nth(3).waitFor();
    assert.deepEqual(await rows.evaluateAll((all) => all.map((row) => [...row.cells].map((cell) => cell.dataset.kind ?? cell.textContent))), [
      ['dcos', '10.66.0.3', '9.0.3.0/24, 9.0.131.0/24', '217', '1,300', 'mtu_too_small'],
      ['dcos', '10.66.0.1', '9.0.1.0/24', '3', '', 'self'],
      ['dcos', '10.66.0.2', '9.0.2.0/24', '16', '1,450', 'ok'],
      ['dcos', '10.66.0.4', 'none yet', '0', '1,450', 'probing']]);
    assert.match(await page.textContent('#networks-absent'), /: 10\.66\.0\.9, 10\.66\.0\.10$/);
    answer.without = [];
    await page.locator('#networks-absent').waitFor({state: 'hidden', timeout: 15_000});
  });
});

test('the path to a node is shown with its reason', () => {
  const answer = networks(), nodes = answer.networks[0].nodes;
  nodes[1].path = {type: 'direct', reason: 'verified', detail: 'probes arrive'};
  nodes[2].path = {type: 'tunnel', reason: 'no_response', detail: 'no response from 9.0.3.0/24'};
  return onPage(minimalApi(undefined, {...withNetworks, '/v1/networks': answer}), {}, async (page) => {
    const stateOf = (node) => page.locator('#networks-rows tr', {hasText: node.address}).locator('[data-kind]').textContent();
    assert.match(await stateOf(nodes[1]), /direct/);
    assert.match(await stateOf(nodes[2]), /tunnel: no response from 9\.0\.3\.0/);
  });
});

test('a dead host is distinguished from a stopped daemon', () => {
  const answer = networks();
  for (const member of answer.networks[0].nodes.slice(1, 3)) member.takes_part = false;
  const nodes = [node(1, {self: true}), node(2, {status: 'host_down'}), node(3, {status: 'daemon_down'})];
  return onPage(minimalApi(undefined, {...withNetworks, '/v1/networks': answer, '/v1/nodes': {nodes}}), {}, async (page) => {
    assert.equal(await page.locator('#networks-rows tr', {hasText: '10.66.0.2'}).locator('[data-kind]').getAttribute('data-kind'), 'host_down');
    assert.equal(await page.locator('#networks-rows tr', {hasText: '10.66.0.3'}).locator('[data-kind]').getAttribute('data-kind'), 'daemon_down');
  });
});

test('a node without overlay networks makes no requests for them', () => onPage(minimalApi(), {}, async (page) => {
  const requests = [];
  page.on('request', (request) => requests.push(new URL(request.url()).pathname));
  await page.reload();
  await healthIs(page, 'healthy');
  await afterNextPoll(page);
  assert.ok(requests.includes('/v1/status'));
  assert.deepEqual(requests.filter((path) => path.includes('networks')), []);
  assert.equal(await page.isVisible('#networks-section'), false);
  assert.equal(await page.isVisible('#networks-place'), false);
}));
