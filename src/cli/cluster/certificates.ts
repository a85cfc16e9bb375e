import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** The PEM files of a self-signed certificate and its private key. */
export interface Certificate {
  readonly certFile: string;
  readonly keyFile: string;
}

const NAMES = 'subjectAltName=DNS:localhost,IP:127.0.0.1,IP:::1';
const DAYS = 3650;
/** LibreSSL, which macOS ships, would write the curve's parameters instead of its name. Browsers and Java reject them. */
const CURVE = ['-pkeyopt', 'ec_paramgen_curve:prime256v1', '-pkeyopt', 'ec_param_enc:named_curve'];

/**
 * Creates a certificate for the loopback addresses in `dir`, unless one already exists there.
 * @throws Error if `openssl` is not installed
 */
export function makeCertificate(dir: string, name = 'odradek'): Certificate {
  const [certFile, keyFile] = [join(dir, `${name}.pem`), join(dir, `${name}.key`)];
  if (existsSync(certFile) && existsSync(keyFile)) return { certFile, keyFile };
  const key = ['-newkey', 'ec', ...CURVE, '-nodes'];
  const about = ['-days', String(DAYS), '-subj', `/O=Odradek/CN=${name}`, '-addext', NAMES];
  const args = ['req', '-x509', ...key, ...about, '-keyout', keyFile, '-out', certFile];
  const { status, error, stderr } = spawnSync('openssl', args, { encoding: 'utf8' });
  if (status !== 0)
    throw new Error(`openssl is required to create a certificate: ${error?.message ?? stderr}`);
  return { certFile, keyFile };
}
