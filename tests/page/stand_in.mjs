// A stub daemon that serves the page's files and the API responses that a test sets.

import {readFile} from 'node:fs/promises';
import {createServer} from 'node:http';

/** Converts a list of VIPs to a response of the incremental `/v1/vips` that replaces all of them. */
const vipFeed = (vips) => ({since: 1, all: true, gone: [], open: [], vips: vips.map((vip, i) => ({...vip, id: i + 1})),
  connections: vips.flatMap((vip) => [1, vip.connections ?? 0])});

const kDirectory = new URL('../../metrics/page/', import.meta.url);
const kTypes = {html: 'text/html', css: 'text/css', js: 'text/javascript', svg: 'image/svg+xml'};

/** Returns the page's file at `path`, or undefined. */
async function fileAt(path) {
  const name = path === '/' ? 'index.html' : /^\/page\/([\w.]+)$/.exec(path)?.[1];
  const type = kTypes[name?.split('.')[1]];
  return type && {type, content: await readFile(new URL(name, kDirectory))};
}

/** The daemon's Content-Security-Policy. A test against a real daemon checks that the two are equal. */
export const kPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/** `responses` maps a path to a JSON value, or to a possibly async function of the query parameters. Other paths return 404. */
export async function standIn(responses) {
  let isHung = false;
  const server = createServer(async (request, reply) => {
    if (isHung) return;
    const url = new URL(request.url, 'http://localhost');
    const file = await fileAt(url.pathname);
    if (file) {
      reply.writeHead(200, {'Content-Type': file.type, 'Content-Security-Policy': kPolicy, 'X-Content-Type-Options': 'nosniff'});
      return reply.end(file.content);
    }
    let body = responses[url.pathname];
    if (typeof body === 'function') body = await body(url.searchParams);
    if (url.pathname === '/v1/vips' && Array.isArray(body)) body = vipFeed(body);
    reply.writeHead(body === undefined ? 404 : 200, {'Content-Type': 'application/json'});
    reply.end(body === undefined ? '' : JSON.stringify(body));
  });
  await new Promise((done) => server.listen(0, '127.0.0.1', done));
  return {
    url: `http://127.0.0.1:${server.address().port}/`,
    hang: () => { isHung = true; },
    close: () => { server.closeAllConnections(); server.close(); },
  };
}
