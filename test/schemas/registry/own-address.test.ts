/** A node behind a port mapping cannot reach the address that it advertises. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { SchemaRegistry } from '../../../src/schemas/serdes/index.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { hasOpenssl, testCertificate } from '../../core/transport/support/certificates.ts';

/** Returns TLS settings whose certificate does not cover the address on which the node listens. */
function tlsForLocalhost() {
  const { dir, certFile, keyFile, reissued } = testCertificate();
  writeFileSync(join(dir, 'names'), 'subjectAltName=DNS:localhost');
  writeFileSync(certFile, reissued('-clrext', '-extfile', join(dir, 'names')));
  return { certFile, keyFile, caFile: certFile, mode: 'preferred' } as const;
}

test.for([false, true])(
  'the registry and the HTTP API never dial that address (TLS: %s)',
  async (hasTls, { skip }) => {
    skip(hasTls && !hasOpenssl);
    let dialed = 0;
    const outside = createServer((socket) => {
      dialed++;
      socket.destroy();
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void outside.close());
    await once(outside, 'listening');
    const config = {
      advertisedHost: 'localhost',
      advertisedPort: (outside.address() as AddressInfo).port,
      createTopicsOnUse: true,
      security: hasTls ? { tls: tlsForLocalhost() } : {},
    };
    await using cluster = await startCluster({ config });
    const origin = cluster.node(1).url.replace(/^wss?/, 'http');

    const registry = new SchemaRegistry({ url: `${origin}/registry` });
    expect(await registry.register('bills-value', { schema: '"long"' })).toBe(1);
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"value":4000}' };
    const response = await fetch(`${origin}/v1/topics/bills/records?schema=bills-value`, init);
    expect(await response.text()).toContain('"offset":0');
    expect(dialed).toBe(0);
  },
);
