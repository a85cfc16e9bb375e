/** The parsers of forwarding headers and of the PROXY protocol. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ProtocolError } from '../../../src/core/protocol/errors/protocol-error.ts';
import { parseProxyHeader } from '../../../src/core/transport/tcp/proxy-protocol.ts';
import { subnetOf, TrustedProxies } from '../../../src/core/transport/tcp/trusted-proxies.ts';
import { proxyV2 } from './support/proxy-v2.ts';

const proxies = new TrustedProxies(['10.0.0.0/24', 'fd00::/8']);
const FOR = 'x-forwarded-for';
const PROTO = 'x-forwarded-proto';

test.each([
  [{ [FOR]: '192.0.2.1' }, '192.0.2.1', undefined],
  [{ [FOR]: '192.0.2.1:4711', [PROTO]: 'HTTPS' }, '192.0.2.1', true],
  [{ [FOR]: '1.1.1.1, 192.0.2.1', [PROTO]: 'https, http' }, '192.0.2.1', false],
  [{ [FOR]: '1.1.1.1, 192.0.2.1, 10.0.0.9', [PROTO]: 'https' }, '192.0.2.1', true],
  [{ [FOR]: '192.0.2.1, 10.0.0.9', [PROTO]: 'https, http' }, '192.0.2.1', true],
  [{ [FOR]: '2001:DB8:0::1' }, '2001:db8::1', undefined],
  [{ [FOR]: '::ffff:192.0.2.1' }, '192.0.2.1', undefined],
  [{ [FOR]: '1.1.1.1, unknown' }, '10.0.0.1', undefined],
  [{ [PROTO]: 'wss' }, '10.0.0.1', true],
  [{ forwarded: 'For="[2001:db8:cafe::17]:4711";proto=https;by=x' }, '2001:db8:cafe::17', true],
  [{ forwarded: 'for=1.1.1.1;proto=https, for=192.0.2.1;proto=http' }, '192.0.2.1', false],
  [{ forwarded: 'for=1.1.1.1;x=", for=192.0.2.1' }, '192.0.2.1', undefined],
  [{ forwarded: 'for=_hidden;proto=https' }, '10.0.0.1', true],
  [{ forwarded: 'for=192.0.2.1;proto=https', [FOR]: '192.0.2.1', [PROTO]: 'http' }, '192.0.2.1', false],
])('a trusted proxy that sends %j names %s', (headers, address, isEncrypted) => {
  expect(proxies.clientOf('10.0.0.1', headers)).toEqual({ address, isEncrypted });
  expect(proxies.clientOf('10.0.1.1', headers)).toBeUndefined();
});

test('nothing that a client sends before the proxy appends its address makes it another client', async () => {
  const forged = fc.string({
    unit: fc.constantFrom('for=', '1.1.1.1', '10.0.0.2', ',', ';', '"', '\\', ' ', '[', 'proto=https', '='),
  });
  await fc.assert(
    fc.property(forged, fc.option(forged, { nil: undefined }), fc.boolean(), (own, other, isStandard) => {
      const headers = isStandard
        ? { forwarded: `${own}, for=192.0.2.1`, [FOR]: other }
        : { [FOR]: `${own}, 192.0.2.1`, forwarded: other };
      const client = proxies.clientOf('10.0.0.1', headers);
      if (other === undefined || client !== 'contradictory')
        expect(client).toMatchObject({ address: '192.0.2.1' });
    }),
    { numRuns: 1000 },
  );
});

test('proxies are addresses or ranges of either family', () => {
  const addresses = ['::ffff:10.0.0.7', 'fd12::1', 'fe80::1', 'local', ''];
  expect(addresses.map((address) => proxies.has(address))).toEqual([true, true, false, false, false]);
  expect(['nginx', '10.0.0.0/33', '10.0.0/8', '*', '::1/129', '10.0.0.1/'].filter(subnetOf)).toEqual([]);
});

const IPV4 = [192, 0, 2, 1, 10, 0, 0, 1, 0x12, 0x67, 0x23, 0x84];
const IPV6 = [0x20, 0x01, 0x0d, 0xb8, ...Array(11).fill(0), 1, ...Array(16).fill(0), 0, 80, 0, 81];
const VALID = [
  [Buffer.from('PROXY TCP4 192.0.2.1 10.0.0.1 4711 9092\r\n'), '192.0.2.1:4711', false],
  [Buffer.from('PROXY TCP6 2001:DB8::1 ::1 80 9092\r\n'), '2001:db8::1:80', false],
  [Buffer.from('PROXY UNKNOWN\r\n'), undefined, false],
  [proxyV2(IPV4), '192.0.2.1:4711', false],
  [proxyV2(IPV6, 0x21), '2001:db8::1:80', false],
  [proxyV2([...IPV4, 0x04, 0, 1, 0, 0x20, 0, 5, 1, 0, 0, 0, 0]), '192.0.2.1:4711', true],
  [proxyV2([...IPV4, 0x20, 0, 5, 0, 0, 0, 0, 0]), '192.0.2.1:4711', false],
  [proxyV2([], 0, 0x20), undefined, false],
] as const;

test.each(VALID)('PROXY protocol header %# is parsed once it is complete', (header, remote, isEncrypted) => {
  for (let end = 0; end < header.length; end++)
    expect(parseProxyHeader(header.subarray(0, end))).toBeUndefined();
  const stream = Buffer.concat([header, Buffer.from('more\r\n')]);
  expect(parseProxyHeader(stream)).toEqual({ bytes: header.length, remote, isEncrypted });
});

test.each([
  Buffer.from('GET / HTTP/1.1\r\n'),
  Buffer.from('PROXY TCP4 ::1 ::1 1 1\r\n'),
  Buffer.from('PROXY TCP4 192.0.2.1 10.0.0.1 65536 1\r\n'),
  Buffer.from(`PROXY ${'x'.repeat(101)}`),
  proxyV2(IPV4.slice(1)),
  proxyV2([...IPV4, 0x20, 0]),
  proxyV2(IPV4, 0x11, 0x31),
])('malformed PROXY protocol header %# is rejected', (header) => {
  expect(() => parseProxyHeader(header)).toThrow(ProtocolError);
});

test('a changed PROXY protocol header is parsed, awaited or rejected', async () => {
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 });
  await fc.assert(
    fc.property(fc.constantFrom(...VALID), changes, ([header], all) => {
      const changed = Buffer.from(header);
      for (const [at, byte] of all) changed[at % changed.length] = byte;
      try {
        expect(parseProxyHeader(changed)?.remote ?? '::1:1').toMatch(/^[\da-f:.]+:\d+$/);
      } catch (error) {
        expect(error).toBeInstanceOf(ProtocolError);
      }
    }),
    { numRuns: 1000 },
  );
});
