import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { TlsIdentity } from '../../../src/core/transport/tcp/tls.ts';
import { hasOpenssl, testCertificate } from './support/certificates.ts';
import { recordingLogger } from './support/recording-logger.ts';

function setUp() {
  const { dir, certFile, keyFile, ...certificate } = testCertificate();
  const files = { certFile, keyFile, caFile: join(dir, 'ca.pem') };
  writeFileSync(files.caFile, certificate.cert);
  const { logger, lines } = recordingLogger();
  return { ...certificate, files, lines, start: () => new TlsIdentity(files, logger) };
}
type Setup = ReturnType<typeof setUp>;

const keyOfAnotherType = () =>
  String(generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }));

describe.skipIf(!hasOpenssl)('the TLS files of a node (needs openssl)', () => {
  test.each<[keyof Setup['files'], string, (setup: Setup) => string]>([
    ['certFile', 'is empty', () => ''],
    ['certFile', 'has expired', ({ reissued }) => reissued('-days', '0')],
    ['keyFile', 'is empty', () => ''],
    ['keyFile', 'has a key of another type', keyOfAnotherType],
    ['caFile', 'is empty', () => ''],
    ['caFile', 'is not PEM', () => 'Not Found\n'],
    ['caFile', 'has only a key', ({ key }) => key],
    ['caFile', 'is truncated', ({ cert }) => cert + cert.slice(0, 100)],
  ])('are not reloaded if %s %s', (file, _, content) => {
    const setup = setUp();
    const identity = setup.start();
    const before = identity.pem;
    writeFileSync(setup.files[file], content(setup));
    identity.reload();
    expect(identity.pem).toBe(before);
    expect(setup.lines).toMatchObject([{ level: 'warn', message: expect.stringContaining('keeping the') }]);
    expect(setup.lines[0]?.fields).toMatchObject({ err: { message: expect.stringContaining(file) } });
  });

  test.each<[keyof Setup['files'], string, (setup: Setup) => string]>([
    ['certFile', 'expired', ({ reissued }) => reissued('-days', '0')],
    ['certFile', 'no complete PEM certificate', () => ''],
    ['caFile', 'no complete PEM certificate', () => ''],
  ])('are logged at the start, and can be renewed: %s, %s', (file, problem, content) => {
    const setup = setUp();
    const renewed = setup.reissued('-days', '7');
    writeFileSync(setup.files[file], content(setup));
    const identity = setup.start();
    identity.reload();
    expect(setup.lines).toMatchObject([{ level: 'error', message: expect.stringContaining(problem) }]);
    writeFileSync(setup.files.certFile, renewed);
    identity.reload();
    expect(identity.pem.cert).toBe(renewed);
  });
});
