/** `copy-schemas` from registries with rate limits, capped lists and settings. */

import { expect, onTestFinished, test } from 'vitest';
import { registryUrl } from '../../src/cli/schema-values.ts';
import { RemoteRegistry } from '../../src/mirrors/runner/remote-registry.ts';
import { importSchemas, readRegistry } from '../../src/mirrors/runner/schema-import.ts';
import { SchemaRegistry } from '../../src/schemas/serdes/registry-client.ts';
import { PORTABLE_TIME } from '../../src/schemas/serdes/registry-session.ts';
import { startCluster } from '../../src/testing/index.ts';

/** Changes a request, or responds in place of the registry. */
type Gateway = (url: URL, nowMs: number) => Response | undefined;

const schemaOf = (size: number) => ({ schema: JSON.stringify({ type: 'fixed', name: 'F', size }) });
const rejection = (status: number, retryAfter?: string) =>
  Response.json(
    { error_code: status * 100 + 1, message: 'rejected' },
    { status, headers: retryAfter ? { 'retry-after': retryAfter } : {} },
  );

/** Returns a registry whose waits advance its clock at once. */
function behind(url: string, gateway: Gateway = () => undefined): RemoteRegistry {
  let nowMs = 0;
  const timers = {
    ...PORTABLE_TIME.timers,
    set(delayMs: number, run: () => void) {
      nowMs += delayMs;
      return PORTABLE_TIME.timers.set(0, run);
    },
  };
  const send = async (text: string, init: RequestInit) => {
    const address = new URL(text);
    return gateway(address, nowMs) ?? (await fetch(address, init));
  };
  return new RemoteRegistry(
    { url, fetch: send },
    { timers, clock: { monotonicMs: () => nowMs, wallMs: () => nowMs } },
  );
}

async function startRegistry() {
  const cluster = await startCluster({ nodes: 1 });
  onTestFinished(() => cluster.stop());
  const url = registryUrl(cluster.bootstrap);
  return [url, new SchemaRegistry({ url })] as const;
}

test('everything is copied or reported, despite capped lists and a rate limit', async () => {
  const [[from, original], [to, copy]] = await Promise.all([startRegistry(), startRegistry()]);
  await original.setCompatibility('NONE', 'a');
  for (const [index, subject] of ['a', 'a', 'a', 'b', 'c', 'd', 'renamed', ':.team:e'].entries())
    await original.register(subject, schemaOf(index + 1));
  await original.setCompatibility('FULL', ':.team:');
  for (const name of ['nickname', 'renamed']) await original.setConfig({ alias: 'd' }, name);
  await original.setMode('READONLY', 'b');
  let requests = 0;
  const source = behind(from, (url) => {
    url.searchParams.set('limit', '2');
    if (url.pathname.endsWith('/config/c')) return rejection(403);
    return ++requests % 7 === 0 ? rejection(429, '1') : undefined;
  });
  const notCopied = [/^the versions of renamed/, /^the mode READONLY of b/, /^the config of c: rejected/].map(
    (pattern) => expect.stringMatching(pattern),
  );

  const pageless = behind(from, ({ searchParams }) => {
    searchParams.set('limit', '2');
    return void searchParams.delete('offset');
  });
  await expect(importSchemas(pageless, behind(to))).rejects.toThrow('lack at least the schemas 3;');
  const partlyDenied = behind(from, ({ pathname, searchParams }) => {
    searchParams.delete('offset');
    if (pathname.endsWith('/subjects')) return Response.json(['a', 'c']);
    return pathname.includes('/schemas/ids/4/') ? rejection(403) : undefined;
  });
  await expect(importSchemas(partlyDenied, behind(to), true)).rejects.toThrow('lack at least the schemas 6;');
  const limited = behind(from, (url) => {
    url.searchParams.delete('offset');
    if (url.pathname.includes('/schemas/ids/')) return rejection(403);
    return url.pathname.endsWith('/schemas') ? rejection(501) : undefined;
  });
  expect((await importSchemas(limited, behind(to), true)).notCopied).toEqual(
    expect.arrayContaining(["any schemas that the source's lists omit: rejected", 'any aliases: rejected']),
  );
  expect(await importSchemas(source, behind(to), true)).toMatchObject({ copied: { length: 7 }, notCopied });
  expect([await copy.mode(), await copy.compatibility(':.team:')]).toEqual(['READWRITE', 'BACKWARD']);

  expect(await importSchemas(source, behind(to))).toMatchObject({ copied: { length: 7 }, notCopied });
  expect(await readRegistry(behind(to))).toEqual(await readRegistry(behind(from)));
  expect(await copy.compatibility(':.team:later')).toBe('FULL');
  expect(await copy.version('nickname')).toMatchObject({ subject: 'd' });

  await copy.setCompatibility('FORWARD', 'a');
  await original.setCompatibility('FULL', 'd');
  expect((await importSchemas(source, behind(to))).notCopied).toContain(
    'the config {"compatibilityLevel":"NONE"} of a: the target keeps its own',
  );
  expect([await copy.compatibility('a'), await copy.compatibility('d')]).toEqual(['FORWARD', 'FULL']);
});

test.each([
  [429, '20', 20_000],
  [503, new Date(30_000).toUTCString(), 30_000],
  [429, undefined, 100],
  [502, 'soon', 100],
])('status %i with Retry-After %s is retried after %i ms', async (status, header, waitMs) => {
  const registry = behind('http://127.0.0.1', (_, nowMs) =>
    nowMs === 0 ? rejection(status, header) : Response.json(nowMs),
  );
  expect(await registry.send('GET', '/subjects')).toBe(waitMs);
});

test.each([
  [429, '100', 'more than 300 seconds'],
  [500, undefined, 'rejected'],
  [401, '1', 'rejected'],
])('a lasting status %i fails', async (status, header, message) => {
  await expect(behind('http://127.0.0.1', () => rejection(status, header)).list('/subjects')).rejects.toThrow(
    message,
  );
});
