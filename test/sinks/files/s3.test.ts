import type { IncomingHttpHeaders } from 'node:http';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { silentLogger } from '../../../src/client/cluster/rpc.ts';
import { s3 } from '../../../src/sinks/files/s3.ts';
import { checkedSettings } from '../../../src/sinks/settings.ts';
import { serve } from './http-server.ts';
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
async function open(bucket: string, quirk?: Quirk) {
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
  const store = await s3.open(checkedSettings(s3.keys, config), { ...silentLogger, warn });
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
