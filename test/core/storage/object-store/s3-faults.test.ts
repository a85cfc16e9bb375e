/** The S3 store against a scripted server. The references are public bug reports of other S3 clients. */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import * as sdk from '@aws-sdk/client-s3';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Timers } from '../../../../src/core/platform/ports.ts';
import type { StoreSettings } from '../../../../src/core/storage/object-store/location.ts';
import { ArchivedObjectError } from '../../../../src/core/storage/object-store/object-store.ts';
import { S3Store } from '../../../../src/core/storage/object-store/s3-store.ts';
import { MIB, namesIn } from './contract.ts';

const BODY = Uint8Array.of(1, 2, 3, 4);
const errorXml = (code: string, message = 'failed') =>
  `<Error><Code>${code}</Code><Message>${message}</Message></Error>`;
const stored = (response: ServerResponse) => response.writeHead(200, { etag: '"e"' }).end();

async function serve(
  respond: (response: ServerResponse, request: IncomingMessage, number: number) => unknown,
  overrides: Omit<StoreSettings, 'url'> = {},
) {
  const requests: IncomingMessage[] = [];
  const server = createServer((request, response) =>
    request.resume().on('end', () => respond(response, request, requests.push(request))),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  /** Retries are immediate, and timeouts expire only when a test calls them. */
  const timeouts: (() => void)[] = [];
  const timers: Timers = {
    set: (delayMs, fn) => ({ timer: delayMs < 1000 ? fn() : timeouts.push(fn) }),
    clear: () => {},
    soon: setImmediate,
  };
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const settings = { endpoint, region: 'us-east-1', accessKeyId: 'hunter1', secretAccessKey: 'hunter2' };
  const retries: string[] = [];
  const store = new S3Store(
    sdk,
    { bucket: 'bucket', prefix: 'p/' },
    { ...settings, ...overrides },
    timers,
    (reason) => retries.push(reason),
  );
  onTestFinished(() => {
    store.close();
    server.close().closeAllConnections();
  });
  return { store, requests, timeouts, retries };
}

test('an upload whose response is lost is repeated without a condition, also after HTTP 409', async () => {
  const { store, requests } = await serve((response, request, number) => {
    if (number === 1) response.destroy();
    else if (number === 2) response.writeHead(409).end(errorXml('OperationAborted'));
    else if (request.headers['if-none-match']) response.writeHead(412).end(errorXml('PreconditionFailed'));
    else stored(response);
  });
  await store.put('x', BODY);
  expect(requests[2]?.headers['x-amz-content-sha256']).toBe(createHash('sha256').update(BODY).digest('hex'));
});

test('a download that stalls or breaks after the headers is repeated (aws-sdk-js-v3 #8098)', async () => {
  const { store, timeouts, retries } = await serve((response, _, number) => {
    response.writeHead(200, { 'content-length': 4 });
    if (number === 3) response.end(BODY);
    else response.write('ab', () => number === 2 && response.destroy());
  });
  const read = store.get('x');
  await expect.poll(() => timeouts).toHaveLength(2);
  timeouts[1]?.();
  expect(await read).toEqual(BODY);
  expect(retries).toEqual(['no response within 30 s', expect.any(String)]);
});

test('a bucket with Object Lock gets Content-MD5 (s3cmd #1177)', async () => {
  const { store, requests } = await serve((response, { headers }) =>
    headers['content-md5'] === createHash('md5').update(BODY).digest('base64')
      ? stored(response)
      : response.writeHead(400).end(errorXml('InvalidRequest', 'Content-MD5 HTTP header is required')),
  );
  await store.put('x', BODY);
  await store.put('y', BODY);
  expect(requests).toHaveLength(3);
});

test.each([
  ['an error (scylladb #20517)', errorXml('InternalError')],
  ['no result (bun #34044)', '<html></html>'],
])('a multipart upload fails and is aborted if HTTP 200 carries %s', async (_, body) => {
  const { store, requests } = await serve((response, { method }, number) => {
    if (number === 1) response.end('<Result><UploadId>u</UploadId></Result>');
    else if (method === 'POST') response.end(body);
    else stored(response);
  });
  await expect(store.put('x', new Uint8Array(8 * MIB + 1))).rejects.toMatchObject({ kind: 'unavailable' });
  expect(requests.at(-1)?.method).toBe('DELETE');
});

test('a web server that returns HTTP 200 for everything is not taken for an empty bucket', async () => {
  const { store } = await serve((response) => response.end());
  await expect(store.put('x', BODY)).rejects.toThrow('no ETag');
  await expect(namesIn(store)).rejects.toThrow('incomplete');
});

test('a range is correct even if the server ignores it and sends no length', async () => {
  const { store } = await serve((response) =>
    response.write(BODY.slice(0, 2), () => response.end(BODY.slice(2))),
  );
  expect(await store.get('x', { range: { position: 1, length: 2 } })).toEqual(Uint8Array.of(2, 3));
});

test('a listing follows empty pages, and omits directory markers and keys outside the prefix', async () => {
  const { store } = await serve((response, { url = '' }) => {
    const page = Number(/continuation-token=(\d)/.exec(url)?.[1] ?? 0);
    const keys = [['p/a', 'p/d/'], [], ['p/b', 'q/c']][page]?.map(
      (key) => `<Contents><Key>${key}</Key></Contents>`,
    );
    response.end(
      `<R><IsTruncated>${page < 2}</IsTruncated><NextContinuationToken>${page + 1}</NextContinuationToken>${keys?.join('')}</R>`,
    );
  });
  expect(await namesIn(store)).toEqual(['a', 'b']);
});

test.each([
  [503, 'SlowDown', 'unavailable', 3],
  [400, 'RequestTimeout', 'unavailable', 3],
  [403, 'InvalidAccessKeyId', 'denied', 1],
  [404, 'NoSuchBucket', 'denied', 1],
  [404, 'NoSuchKey', 'not-found', 1],
])('HTTP %i %s is %s after %i attempts, and shows no credentials', async (status, code, kind, attempts) => {
  const { store, requests } = await serve((response) =>
    response.writeHead(status).end(errorXml(code, 'key hunter1')),
  );
  const error = await store.get('x').catch((thrown) => thrown);
  expect([error.kind, error.objectName, requests.length]).toEqual([kind, 'x', attempts]);
  expect(inspect([error, store], { depth: 10 })).not.toContain('hunter');
});

test('a hanging request can be cancelled', async () => {
  const controller = new AbortController();
  const { store } = await serve(() => controller.abort());
  await expect(store.get('x', controller)).rejects.toThrow('cancelled');
});

test('a rotated credentials file is read again', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-credentials-'));
  const file = join(directory, 'credentials');
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true });
  });
  for (const name of ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_PROFILE'])
    vi.stubEnv(name, undefined);
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
  vi.stubEnv('AWS_CONFIG_FILE', join(directory, 'config'));
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', file);
  const rotate = (key: string) =>
    writeFileSync(file, `[default]\naws_access_key_id = ${key}\naws_secret_access_key = secret-${key}\n`);
  let valid = 'first';
  rotate(valid);
  const { store, requests } = await serve(
    (response, { headers }) =>
      headers.authorization?.includes(`=${valid}/`)
        ? stored(response)
        : response.writeHead(403).end(errorXml('InvalidAccessKeyId')),
    { accessKeyId: undefined, secretAccessKey: undefined },
  );
  await store.put('a', BODY);
  valid = 'second';
  await expect(store.put('a', BODY)).rejects.toMatchObject({ kind: 'denied' });
  expect(requests).toHaveLength(2);
  rotate(valid);
  await Promise.all([store.put('a', BODY), store.put('b', BODY)]);
});

test('encryption is requested for whole objects and multipart uploads, but not for their parts', async () => {
  const { store, requests } = await serve(
    (response, { method, url }) => {
      if (method !== 'POST') stored(response);
      else if (url?.includes('uploads')) response.end('<Result><UploadId>u</UploadId></Result>');
      else response.end('<Result><ETag>e</ETag></Result>');
    },
    { sse: 'aws:kms', sseKmsKeyId: 'alias/backups' },
  );
  await store.put('small', BODY);
  await store.put('large', new Uint8Array(8 * MIB + 1));
  const header = 'x-amz-server-side-encryption';
  const [encrypted, plain] = [
    ['aws:kms', 'alias/backups'],
    [undefined, undefined],
  ];
  expect(requests.map(({ headers }) => [headers[header], headers[`${header}-aws-kms-key-id`]])).toEqual([
    encrypted,
    encrypted,
    plain,
    plain,
    plain,
  ]);
});

test('archived objects are listed as such, and reading one names the remedy', async () => {
  const entry = (kind: string) =>
    `<Contents><Key>p/${kind}</Key><StorageClass>${kind}</StorageClass></Contents>`;
  const contents = ['GLACIER_IR', 'GLACIER', 'DEEP_ARCHIVE'].map(entry).join('');
  const { store } = await serve((response, { url }) =>
    url?.includes('list-type')
      ? response.end(`<Result><IsTruncated>false</IsTruncated>${contents}</Result>`)
      : response.writeHead(403).end(errorXml('InvalidObjectState')),
  );
  const archived: string[] = [];
  for await (const { name, isArchived } of store.list('')) if (isArchived) archived.push(name);
  expect(archived).toEqual(['GLACIER', 'DEEP_ARCHIVE']);
  await expect(store.get('GLACIER')).rejects.toBeInstanceOf(ArchivedObjectError);
});
