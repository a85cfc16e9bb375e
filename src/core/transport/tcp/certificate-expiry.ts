/** Reports when the certificates on which a listener depends expire. */

import { X509Certificate } from 'node:crypto';
import type { Sample } from '../../platform/ports.ts';
import { TRANSPORT_METRICS } from '../metrics.ts';
import type { Pem } from './tls.ts';

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

type Chain = Readonly<Record<'certificate' | 'intermediate' | 'ca', X509Certificate | undefined>>;

/** A CA file can have hundreds of certificates, which are too many to parse at each scrape. */
const chains = new WeakMap<Pem, Chain>();

/** `pem` has the contents that the node uses, which lag behind the files if those cannot be loaded. */
export function sampleExpiry(certFile: string, pem: Pem, nowWallMs: number, sample: Sample): void {
  const chain = chains.get(pem) ?? chainOf(pem);
  chains.set(pem, chain);
  for (const [kind, certificate] of Object.entries(chain)) {
    if (!certificate) continue;
    const endMs = endMsOf(certificate);
    sample(TRANSPORT_METRICS.certificateRemaining, Math.floor((endMs - nowWallMs) / 1000), certFile, kind);
    sample(
      TRANSPORT_METRICS.certificateLifetime,
      (endMs - Date.parse(certificate.validFrom)) / 1000,
      certFile,
      kind,
    );
  }
}

/** Other CAs do not count: a bundle has expired ones, and so does a file during a rotation. */
function chainOf({ cert, ca }: Pem): Chain {
  const own = certificatesIn(cert);
  const issuers = certificatesIn(ca).filter((issuer) => own.some((each) => each.checkIssued(issuer)));
  const byEnd = (a: X509Certificate, b: X509Certificate) => endMsOf(a) - endMsOf(b);
  return { certificate: own[0], intermediate: own.slice(1).sort(byEnd)[0], ca: issuers.sort(byEnd).at(-1) };
}

const endMsOf = ({ validTo }: X509Certificate): number => Date.parse(validTo);

function certificatesIn(text = ''): X509Certificate[] {
  return (text.match(CERTIFICATE) ?? []).flatMap((block) => {
    try {
      return [new X509Certificate(block)];
    } catch {
      // TLS cannot use such a certificate either, so its expiry does not matter.
      return [];
    }
  });
}
