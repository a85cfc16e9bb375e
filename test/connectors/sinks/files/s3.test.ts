import dns from 'node:dns';
import type { IncomingHttpHeaders } from 'node:http';
import { inspect } from 'node:util';
import * as sdk from '@aws-sdk/client-s3';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { SinkError } from '../../../../src/connectors/sinks/errors.ts';
import { s3 } from '../../../../src/connectors/sinks/files/s3.ts';
import { S3ObjectStore } from '../../../../src/connectors/sinks/files/s3-object-store.ts';
import { checkedSettings } from '../../../../src/connectors/sinks/settings.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { type Handler, serve } from './http-server.ts';
import { Group, recordsOf } from './support.ts';

beforeEach(() => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'AKID').stubEnv('AWS_SECRET_ACCESS_KEY', 'secret');
  vi.stubEnv('AWS_PROFILE', '').stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
});
afterEach(() => vi.unstubAllEnvs());

const SESSION = `<CreateSessionResult><Credentials><SessionToken>t</SessionToken><SecretAccessKey>s</SecretAccessKey>
  <AccessKeyId>a</AccessKeyId><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></CreateSessionResult>`;

type Quirk = 'overwrites' | 'drops metadata' | 'allows topics/orders/ only' | 'forbids deletes';

/** Opens a sink on a minimal S3 server. `objects` has the headers with which each object was put. */
async function open(bucket: string, quirk?: Quirk, extra: object = {}) {
  const objects = new Map<string, IncomingHttpHeaders>();
  const endpoint = await serve(({ method, headers }, response, url) => {
    const key = decodeURIComponent(url.pathname).replace(/^\/[^/]+\/*/, '');
    if (url.searchParams.has('session')) return response.end(SESSION);
    if (key === '') return response.end('<ListBucketResult></ListBucketResult>');
    if (quirk === 'allows topics/orders/ only' && !key.startsWith('topics/orders/'))
      return response.writeHead(403).end();
    if (method === 'DELETE') {
      if (quirk !== 'forbids deletes') objects.delete(key);
      return response.writeHead(quirk === 'forbids deletes' ? 403 : 204).end();
    }
    if (method === 'HEAD') {
      const metadata = Object.entries(objects.get(key) ?? {}).filter(([name]) =>
        name.startsWith('x-amz-meta-'),
      );
      const kept = quirk === 'drops metadata' ? {} : Object.fromEntries(metadata);
      return response.writeHead(objects.has(key) ? 200 : 404, kept).end();
    }
    if (bucket.endsWith('--x-s3') && headers['content-md5']) return response.writeHead(501).end();
    if (objects.has(key) && headers['if-none-match'] === '*' && quirk !== 'overwrites')
      return response.writeHead(412).end();
    objects.set(key, headers);
    return response.end();
  });
  const warn = vi.fn();
  const config = { topics: 'orders', group: 'g', compression: 'none', region: 'us-east-1', bucket, endpoint };
  const store = await s3.open(checkedSettings(s3.keys, { ...config, ...extra }), { ...silentLogger, warn });
  const partition = new Group().partition();
  await store.write(partition, recordsOf(0, 1));
  await store.finish?.(partition);
  await store.close();
  return { headers: [...objects.values()].at(-1), names: [...objects.keys()], warn };
}

test('a directory bucket gets a CRC32, and every other bucket an MD5', async () => {
  // Python's zlib and hashlib give these sums for the line {"n":0}.
  expect((await open('archive--use1-az4--x-s3')).headers).toMatchObject({
    'x-amz-checksum-crc32': 'hHx7pA==',
  });
  const { headers } = await open('archive');
  expect(headers).toMatchObject({ 'content-md5': 'raSR35yiLj6e6aVT/uDOGQ==' });
  expect(headers).not.toHaveProperty('x-amz-checksum-crc32');
});

test.each([
  ['overwrites', 'If-None-Match'],
  ['drops metadata', 'did not keep the metadata'],
] as const)('a store that %s is rejected at start', async (quirk, cause) => {
  await expect(open('archive', quirk)).rejects.toMatchObject({
    code: 'STORE_REFUSES',
    message: expect.stringContaining(cause),
  });
});

test('uploads request the configured encryption', async () => {
  expect(
    (await open('archive', undefined, { sse: 'aws:kms', sseKmsKeyId: 'alias/sink' })).headers,
  ).toMatchObject({
    'x-amz-server-side-encryption': 'aws:kms',
    'x-amz-server-side-encryption-aws-kms-key-id': 'alias/sink',
  });
  await expect(open('archive', undefined, { sseKmsKeyId: 'alias/sink' })).rejects.toThrow('requires sse');
});

test('a sink without permission for the probe file warns and runs', async () => {
  const { names, warn } = await open('archive', 'allows topics/orders/ only');
  expect(names).toEqual([expect.stringContaining('orders+0+')]);
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringContaining('probe file'));
});

test('the probe file is removed, because programs that list the bucket would read it', async () => {
  expect((await open('archive')).names).toEqual([expect.stringContaining('orders+0+')]);
  const { names, warn } = await open('archive', 'forbids deletes');
  expect(names).toHaveLength(2);
  expect(warn).toHaveBeenCalledExactlyOnceWith(
    expect.anything(),
    expect.stringContaining('could not remove'),
  );
});

const { lookup } = dns;

/** Serves under a host name, because the SDK always uses path-style URLs for an IP address. */
async function serveByName(handler: Handler): Promise<string> {
  const spy = vi
    .spyOn(dns, 'lookup')
    .mockImplementation(((_name: string, options: dns.LookupAllOptions, callback: never) =>
      lookup('127.0.0.1', options, callback)) as never);
  onTestFinished(() => spy.mockRestore());
  return (await serve(handler)).replace('127.0.0.1', 'store.localhost');
}

/** Opens a sink on a server that responds to each URL style with a fixed status. Returns the style in use. */
async function styleOn(statuses: { path: number; host: number }, config: object = {}): Promise<string> {
  let style: keyof typeof statuses = 'path';
  const endpoint = await serveByName((_, response, url) => {
    style = url.hostname.startsWith('archive.') ? 'host' : 'path';
    if (url.pathname.includes('write-check')) return response.writeHead(403).end();
    const listing = '<ListBucketResult><Name>archive</Name></ListBucketResult>';
    return response.writeHead(statuses[style]).end(statuses[style] === 200 ? listing : undefined);
  });
  const settings = { topics: 'orders', group: 'g', bucket: 'archive', region: 'r', endpoint, ...config };
  await (await s3.open(checkedSettings(s3.keys, settings), silentLogger)).close();
  return style;
}

test('with an endpoint, the sink uses path-style URLs by default, as backups do', async () => {
  expect(await styleOn({ path: 200, host: 404 })).toBe('path');
  expect(await styleOn({ path: 200, host: 200 })).toBe('path');
  expect(await styleOn({ path: 200, host: 200 }, { forcePathStyle: false })).toBe('host');
});

test('with an endpoint, the sink needs no region, as backups do not', async () => {
  vi.stubEnv('AWS_REGION', undefined).stubEnv('AWS_CONFIG_FILE', '/dev/null');
  expect(await styleOn({ path: 200, host: 200 }, { region: undefined })).toBe('path');
});

test('a store that only supports virtual-hosted URLs works without forcePathStyle', async () => {
  for (const path of [400, 403, 404]) expect(await styleOn({ path, host: 200 })).toBe('host');
  await expect(styleOn({ path: 403, host: 200 }, { forcePathStyle: true })).rejects.toThrow('HTTP 403');
  await expect(styleOn({ path: 403, host: 404 })).rejects.toThrow('HTTP 403');
  // The sink retries every error that is not a SinkError.
  await expect(styleOn({ path: 403, host: 503 })).rejects.not.toBeInstanceOf(SinkError);
});

test('a server that ignores the host name does not pass for a missing bucket', async () => {
  const endpoint = await serveByName((_, response, { pathname }) =>
    pathname === '/' ? response.end('<ListAllMyBucketsResult/>') : response.writeHead(404).end(),
  );
  const settings = { topics: 'orders', group: 'g', bucket: 'archive', region: 'r', endpoint };
  await expect(s3.open(checkedSettings(s3.keys, settings), silentLogger)).rejects.toMatchObject({
    code: 'STORE_REFUSES',
    message: expect.stringContaining('that the bucket exists'),
  });
});

test.each([
  [403, 'InvalidToken', 'STORE_REFUSES'],
  [400, 'ExpiredToken', undefined],
])('the error for HTTP %i %s does not hold the token that S3 repeats', async (status, name, code) => {
  const endpoint = await serve((_, response) => {
    const body = `<Error><Code>${name}</Code><Message>No.</Message><Token-0>s3cret</Token-0></Error>`;
    return response.writeHead(status).end(body);
  });
  const store = new S3ObjectStore(sdk, { endpoint, region: 'r', bucket: 'archive' }, '');
  onTestFinished(() => store.close());
  const error = await store.tail('file', 1).catch((thrown) => thrown);
  expect([error.code, error.message]).toEqual([code, expect.stringContaining(`HTTP ${status} ${name}`)]);
  expect(inspect(error, { depth: null })).not.toContain('s3cret');
});
