import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import { HttpRouter } from '../../src/core/transport/http/http-router.ts';
import { consoleRoutes } from '../../src/node/console-files.ts';

const dir = mkdtempSync(join(tmpdir(), 'odradek-console-'));
writeFileSync(join(dir, 'index.html'), '<title>Odradek</title>');
afterAll(() => rmSync(dir, { recursive: true }));

const broker = (id: number, host: string) => ({
  id,
  listeners: [
    { name: 'ws', host, port: 7000 + id },
    { name: 'kafka', host, port: 9000 + id },
  ],
});
const brokers = new Map([
  [1, broker(1, '127.0.0.1')],
  [2, broker(2, 'two.example.org')],
  [3, broker(3, '::1')],
]);
const router = new HttpRouter();
router.add(...consoleRoutes(dir, () => ({ brokers }) as unknown as MetadataImage));

/** Returns the `connect-src` policy of the page when it is requested at this address. */
async function connectable(host: string, isEncrypted = false, url = '/'): Promise<string | undefined> {
  const { status, headers } = await router.handle({
    method: 'GET',
    url,
    headers: { host },
    remote: '127.0.0.1:5',
    isEncrypted,
    readBody: async () => new Uint8Array(),
  });
  expect(status).toBe(200);
  return /connect-src ([^;]*)/.exec(headers?.['content-security-policy'] ?? '')?.[1];
}

test("the console may connect only to the cluster's nodes", async () => {
  const nodes =
    'http://127.0.0.1:7001 ws://127.0.0.1:7001 http://two.example.org:7002 ws://two.example.org:7002';
  expect(await connectable('localhost:7001')).toBe(`'self' ${nodes}`);
  expect(await connectable('two.example.org:7002', true)).toBe(
    `'self' ${nodes.replaceAll('http:', 'https:').replaceAll('ws:', 'wss:')}`,
  );
});

test('node addresses are not disclosed to a page loaded through a proxy', async () => {
  for (const host of ['console.example.org', 'two.example.org', 'no host', ''])
    expect(await connectable(host), host).toBe("'self'");
  expect(await connectable('localhost:7001', false, '/console/index.html')).toBe("'self'");
});
