import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { makeCertificate } from '../../../src/cli/cluster/certificates.ts';

/** The identifier of P-256 in DER, which explicit parameters lack. */
const CURVE_ID = '06082a8648ce3d030107';

test("the certificate names its curve, although macOS's LibreSSL does not by default", () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-libressl-'));
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(dir, { recursive: true });
  });
  const openssl = execFileSync('sh', ['-c', 'command -v openssl'], { encoding: 'utf8' }).trim();
  const withOtherDefault = `#!/bin/sh
    case "$*" in *ec_param_enc:*) ;; *) set -- "$@" -pkeyopt ec_param_enc:explicit ;; esac
    exec '${openssl}' "$@"`;
  writeFileSync(join(dir, 'openssl'), withOtherDefault, { mode: 0o700 });
  vi.stubEnv('PATH', dir);
  const { raw } = new X509Certificate(readFileSync(makeCertificate(dir).certFile));
  expect(raw.toString('hex')).toContain(CURVE_ID);
});
