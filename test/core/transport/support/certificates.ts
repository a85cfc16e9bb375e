import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { makeCertificate } from '../../../../src/cli/cluster/certificates.ts';

export const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

/** Creates a self-signed certificate for the loopback addresses, in a directory that lasts as long as the test. */
export function testCertificate() {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-certificate-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const { certFile, keyFile } = makeCertificate(dir);
  /** Returns the certificate signed again with these options of `openssl x509`. With `-days 0` it has expired. */
  const reissued = (...options: string[]) =>
    execFileSync('openssl', ['x509', '-in', certFile, '-signkey', keyFile, ...options], {
      encoding: 'utf8',
      stdio: 'pipe',
    });
  const [cert, key] = [readFileSync(certFile, 'utf8'), readFileSync(keyFile, 'utf8')];
  return { dir, certFile, keyFile, cert, key, reissued };
}
