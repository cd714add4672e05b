// Sample API responses.

export const status = () => ({
  version: '0.1.0', uptime_seconds: 93_400, ready: true, not_ready: [], node: {addresses: ['10.66.0.1', 'fd66::1']},
  observation: {source: 'this node', state: 'subscribed', master: '10.66.0.250:5050', last_event_seconds: 3, last_snapshot_seconds: 9000, last_error: ''},
  cluster: {complete: true, recovering: false, held_tasks: 0, held_seconds: null, tasks: 214, agents: 24, frameworks: 3, masters: 3, vips: 12},
  lb: {driver: 'nft', healthy: true, vips: 12, backends: 61, last_reconcile_seconds: 8, last_error: ''},
  dns: {listen: ['127.0.0.1:53', '10.66.0.1:53'], ready: true, names: 1893, records: 2210, serial: 1795315869, last_error: ''},
});

/** The daemon's verdict on backends with these weights, in which 0 stands for an unhealthy task. */
function verdictOf(weights) {
  const usable = weights.filter(Boolean).length, total = weights.length;
  return usable > 0 && usable === total ? {} : {state: usable > 0 ? 'degraded' : 'failed', reason: total > 0 ? 'unhealthy' : 'no_tasks', usable, total};
}

/** A VIP with one backend for each of `weights`. */
export const vip = (name, weights = [1, 1, 1], {protocol = 'tcp', port = 80, connections = 0, id = 1} = {}) => ({
  vip: `${name}.l4lb.thisdcos.directory:${port}`, protocol, address: `11.${id % 200}.81.62:${port}`, connections: connections * weights.length, quarantined: false,
  backend: weights.map((weight, i) => ({ip: `10.66.0.${i + 1}`, port: 31_000 + id, endpoint: `10.66.0.${i + 1}:${31_000 + id}`, weight, connections,
    state: weight > 0 ? 'in' : 'draining'})),
  ...verdictOf(weights),
});

export const diagnosis = (state = 'ok', reason = 'ok') => ({state, reason, cause: state === 'ok' ? '' : `the cause of ${reason}`, next_step: state === 'ok' ? '' : 'Do this'});

/** A row of `/v1/apps`. `health` overrides the record of a healthy app. */
export const appRow = (id, name, tasks, health = {}) => ({id, name, tasks, health: {status: diagnosis(), usable: tasks, wanted: tasks, since_seconds: null,
  failed_attempts: 0, total_attempts: 0, callers: [], ...health}});

/** The response of `/v1/diagnosis/vips` for a result of vip(). */
export function report(one) {
  const name = one.vip.split('.l4lb')[0];
  return {label: `${name}:80/tcp`, address: one.address, apps: [`/${name.split('.')[0]}`], status: diagnosis(one.state, one.reason),
    usable: one.usable ?? one.backend.length, total: one.backend.length,
    backends: one.backend.map(({endpoint, state}, i) => ({endpoint, state, task: `${name}.${i + 1}`, reason: state === 'in' ? 'ok' : 'unhealthy', why: 'running'}))};
}

export const node = (i, more = {}) => ({
  id: `00000000-0000-4000-8000-${String(i).padStart(12, '0')}`, status: 'alive', endpoints: [`10.66.0.${i}:61420`], agent: `S${i}`,
  self: false, observer: false, publisher: false, version: '0.1.0', ...more,
});

/** The minimal set of responses that the page needs. */
export const minimalApi = (vips = [vip('web.marathon')], more = {}) => {
  const responses = {'/v1/status': status(), '/v1/vips': vips};
  const reports = (query) => (vips.served ?? responses['/v1/vips']).filter((one) => one.vip.startsWith(`${query.get('vip').split(':')[0]}.`)).map(report);
  return Object.assign(responses, {'/v1/diagnosis/vips': reports}, more);
};

/** A task behind the first backend of vip(name, …, {id}). */
export const task = (name, more = {}) => ({
  id: `${name}.1`, name, app: `/${name}`, reason: 'ok', framework: 'marathon', framework_id: 'F1', agent_id: 'S1', agent_addresses: ['10.66.0.1'], addresses: ['10.66.0.1'],
  state: 'TASK_RUNNING', health: 'healthy', host_down: false, agent_unseen: false,
  ports: [{endpoints: ['10.66.0.1:31001'], vips: [`${name}:80/tcp`]}], ...more,
});

/** An incremental `/v1/vips`: first all of `vips`, then the changes that the caller puts in `next`. */
export function incrementalVips(vips) {
  const requests = [], next = {vips: [], gone: [], connections: []};
  const served = vips.map((one, i) => ({...one, id: i + 1, apps: [one.vip.split('.')[0]], nodes: ['10.66.0.9'],
    backend: one.backend.map(({endpoint, weight, state}) => ({endpoint, weight, state}))}));
  const respond = (query) => {
    requests.push(Object.fromEntries(query));
    const open = (query.get('open') ?? '').split(',').filter(Boolean).map((id) => ({id: Number(id), backend: vips[id - 1].backend}));
    const all = query.get('since') === '0';
    return {since: 7 + requests.length, all, open, ...(all ? {vips: served, gone: [], connections: []} : next)};
  };
  respond.served = served;
  return {respond, requests, next, served};
}

/** `/v1/edge` with one unhealthy instance, and certificates that expire in 5 and 60 days. */
export const edge = () => ({
  haproxy: {answers: true, last_error: ''},
  apps: [
    {app: '/api', port: 0, service_port: 10002, hosts: ['www.example.org'], paths: ['/api'], sessions: 12_345, responses: {'2xx': 12_000, '5xx': 3}, connect_errors: 1,
      routes: ['www.example.org/api', ':10002'], usable: 1, status: diagnosis(),
      instances: [{endpoint: '10.66.0.1:31000', state: 'in', task: 'api.1'}]},
    {app: '/web', port: 0, service_port: null, hosts: ['www.example.org'], paths: [], sessions: 7, responses: {}, connect_errors: 0,
      routes: ['www.example.org'], usable: 1, status: diagnosis('degraded', 'unhealthy'),
      instances: [{endpoint: '10.66.0.2:31000', state: 'in', task: 'web.1'}, {endpoint: '10.66.0.3:31000', state: 'unfit', task: 'web.2'}]}],
  certificates: {served: [5, 60].map((days) => ({file: `in${days}.pem`, hosts: ['www.example.org'], ends: new Date(Date.now() + days * 86_400_000).toISOString().slice(0, 10)})), refused: []},
  shadowed: [], problems: [],
});

/** `/v1/networks` with four nodes, one small path MTU, and three nodes that do not participate. */
export const networks = () => {
  const of = (i, more) => ({address: `10.66.0.${i}`, subnets: [`9.0.${i}.0/24`], used: 0, mtu: 1450, full_sized: true, differs: false, takes_part: true, ...more});
  return {
    address: '10.66.0.1', port: 64_000, mtu: 1450, works: true, mended: 0, problems: [], without: ['10.66.0.9', '10.66.0.10'],
    networks: [{name: 'dcos', subnet: '9.0.0.0/8', docker: false, addresses: 253, full: false, nodes: [
      of(1, {used: 3, mtu: 0, full_sized: null}), of(2, {used: 16}),
      of(3, {used: 217, mtu: 1300, full_sized: false, subnets: ['9.0.3.0/24', '9.0.131.0/24']}), of(4, {subnets: [], full_sized: null})]}],
  };
};

/** A medium-sized cluster that uses every section of the page. */
export function cluster() {
  const names = ['web.marathon', 'api.marathon', 'checkout.marathon', 'search.marathon', 'redis.marathon', 'auth.marathon',
    'metrics-ingest.monitoring', 'kafka.data', 'orders.marathon', 'images.marathon', 'mail.marathon', 'sessions.marathon'];
  const sizes = [[1, 1, 1], [1, 1, 1, 1, 1, 1], [1, 1, 0, 1], [1, 1, 1, 1, 1, 1, 1, 1], [1], [1, 1], Array(30).fill(1), [1, 1, 1], [1, 1], [1, 1, 1, 1], [], [1, 1]];
  const rates = [42, 210, 7, 88, 640, 31, 1200, 15, 4, 60, 0, 0.3];
  const began = Date.now();
  const wave = (i) => 1 + 0.35 * Math.sin((Date.now() / 1000) / (4 + i) + i);
  let totals = rates.map(() => 100_000), last = began;
  return {
    '/v1/status': () => ({...status(), edge: true, networks: true}),
    '/v1/edge': edge,
    '/v1/apps': names.map((name, i) => appRow(`/${name.split('.')[0]}`, name.split('.')[0], sizes[i].length)),
    '/v1/diagnosis/vips': (query) => names.filter((name) => query.get('vip').startsWith(name)).map((name) => report(vip(name, sizes[names.indexOf(name)]))),
    '/v1/networks': networks,
    '/v1/vips': () => {
      const now = Date.now();
      totals = totals.map((n, i) => n + rates[i] * wave(i) * (now - last) / 1000);
      last = now;
      return names.map((name, i) => vip(name, sizes[i], {id: i + 1, port: i === 4 ? 6379 : 80, connections: Math.round(totals[i] / (sizes[i].length || 1))}));
    },
    '/v1/nodes': () => ({nodes: Array.from({length: 24}, (_, i) => node(i + 1, {self: i === 0, publisher: i === 2, observer: i === 2 || i === 7,
      status: i === 10 ? 'daemon_down' : i === 17 ? 'left' : 'alive'}))}),
    '/v1/changes': () => ({changes: [
      {id: 9, at: began / 1000 - 4, what: 'joined', text: 'web.marathon:80/tcp: 10.66.0.3:31001 joined'},
      {id: 8, at: began / 1000 - 6, what: 'left', text: 'web.marathon:80/tcp: 10.66.0.9:31001 left'},
      {id: 7, at: began / 1000 - 95, what: 'draining', text: 'checkout.marathon:80/tcp: 10.66.0.3:31003 drains: unhealthy'},
      {id: 6, at: began / 1000 - 700, what: 'other', text: '128 tasks changed at once'},
      {id: 5, at: began / 1000 - 9000, what: 'other', text: 'the leading master is now 10.66.0.250:5050'}]}),
    '/v1/records': (query) => ({records: [
      {name: 'web.marathon.mesos', type: 'A', data: '10.66.0.1'}, {name: 'web.marathon.mesos', type: 'A', data: '10.66.0.2'},
      {name: '_web._tcp.marathon.mesos', type: 'SRV', data: '0 1 31001 web-k3u8x-s1.marathon.mesos'}].filter((r) => r.name.includes(query.get('contains'))), more: false}),
  };
}
