import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { HttpRequest } from '../../../src/core/platform/ports.ts';
import { type HttpCall, HttpRouter } from '../../../src/core/transport/http/http-router.ts';

const BYTES_MAX = 10;
const calls: HttpCall[] = [];
const router = new HttpRouter();
const record = (body: string) => (call: HttpCall) => {
  calls.push(call);
  return { status: 200, body };
};
router.add(
  { method: 'GET', path: '/healthz', handle: record('ok') },
  { method: 'GET', path: '/subjects/:subject/versions/:version', handle: record('version') },
  { method: 'GET', path: '/subjects/:subject', handle: record('subject') },
  { method: 'PUT', path: '/subjects/:subject', bodyBytesMax: BYTES_MAX, handle: record('put') },
  { method: 'DELETE', path: '/subjects/:subject', handle: record('deleted') },
);

function ask(method: string, url: string, body = '') {
  const bytes = new TextEncoder().encode(body);
  const readBody: HttpRequest['readBody'] = async (max) => (bytes.length > max ? 413 : bytes);
  calls.length = 0;
  return router.handle({ method, url, headers: {}, remote: '', isEncrypted: false, readBody });
}

describe('a request', () => {
  test('finds its route by method and path; a HEAD is a GET', async () => {
    expect(await ask('GET', '/healthz?verbose=1')).toEqual({ status: 200, body: 'ok' });
    expect(await ask('HEAD', '/healthz')).toEqual({ status: 200, body: 'ok' });
    expect(await ask('DELETE', '/subjects/a')).toMatchObject({ body: 'deleted' });
    expect(await ask('GET', '/subjects/a%2Fb%20c/versions/2?deleted=true&q=a+b')).toMatchObject({
      body: 'version',
    });
    expect(calls[0]?.params).toEqual({ subject: 'a/b c', version: '2' });
    expect([...(calls[0]?.query ?? [])]).toEqual([
      ['deleted', 'true'],
      ['q', 'a b'],
    ]);
  });

  test('is rejected with the appropriate status', async () => {
    for (const path of [
      '/',
      '',
      '/healthz/',
      '/healthz/x',
      '/subjects/',
      '//healthz',
      '*',
      'http://h/healthz',
    ])
      expect(await ask('GET', path), path).toMatchObject({ status: 404 });
    expect(await ask('GET', '/%ff')).toMatchObject({ status: 400 });
    expect(await ask('POST', '/healthz')).toEqual({
      status: 405,
      body: 'only GET is allowed\n',
      headers: { allow: 'GET, HEAD' },
    });
    expect((await ask('PATCH', '/subjects/a')).headers).toEqual({ allow: 'GET, HEAD, PUT, DELETE' });
    expect(calls).toEqual([]);
  });

  test('has its body read up to the limit if the route accepts one', async () => {
    await ask('PUT', '/subjects/a', '0123456789');
    expect(new TextDecoder().decode(calls[0]?.body)).toBe('0123456789');
    expect(await ask('PUT', '/subjects/a', '0123456789a')).toMatchObject({ status: 413 });
    expect(await ask('GET', '/subjects/a', '0123456789a')).toMatchObject({ status: 200 });
    expect(calls[0]?.body).toHaveLength(0);
  });
});

test('percent-encoded values round-trip, and no path or query throws', async () => {
  const text = fc.string({ unit: 'binary', minLength: 1, maxLength: 20 });
  await fc.assert(
    fc.property(text, text, fc.array(fc.tuple(text, text)), async (subject, version, pairs) => {
      const path = `/subjects/${encodeURIComponent(subject)}/versions/${encodeURIComponent(version)}`;
      expect((await ask('GET', `${path}?${new URLSearchParams(pairs)}`)).status).toBe(200);
      expect(calls[0]?.params).toEqual({ subject, version });
      expect([...(calls[0]?.query ?? [])]).toEqual(pairs);
    }),
    { numRuns: 200 },
  );
  const piece = fc.constantFrom(
    '/',
    '%',
    '%2',
    '%2f',
    '%ff',
    '?',
    '&',
    '=',
    '+',
    '#',
    ':subject',
    'subjects',
    '..',
    '\0',
  );
  await fc.assert(
    fc.property(fc.array(fc.oneof(piece, fc.string()), { maxLength: 12 }), async (pieces) => {
      expect([200, 400, 404]).toContain((await ask('GET', pieces.join(''))).status);
    }),
    { numRuns: 500 },
  );
});
