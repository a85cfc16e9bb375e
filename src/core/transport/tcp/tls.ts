import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { createSecureContext, createServer as createTlsServer, type TLSSocket } from 'node:tls';
import type { ConnectionTls, Logger, Timers } from '../../platform/ports.ts';
import { nodeClock } from '../../platform/time/clock.ts';
import { remoteOf } from './sockets.ts';

/** Paths of PEM files. */
export interface TlsFiles {
  /** The certificate, followed by any intermediate certificates. */
  readonly certFile: string;
  readonly keyFile: string;
  /** The CAs trusted for node and client certificates. Defaults to the system's CAs. */
  readonly caFile?: string | undefined;
}

/** The contents of the `TlsFiles`. */
export interface Pem {
  readonly cert?: string;
  readonly key?: string;
  readonly ca?: string;
}

/** @throws Error if the certificate or key cannot be parsed, or if they do not match */
export function checkPem(pem: Pem): void {
  createSecureContext(pem);
}

/** Returns the first certificate of a PEM file, or undefined if the file has none or is truncated. */
function certificateIn(text: string): X509Certificate | undefined {
  if (text.split('-----BEGIN ').length !== text.split('-----END ').length) return undefined;
  try {
    return new X509Certificate(text);
  } catch {
    return undefined;
  }
}

/**
 * Describes why handshakes would fail although `checkPem` accepts the files. Node.js ignores empty files and
 * expiry, and compares a key with the certificate only if they are of the same type.
 */
function certificateProblem({ cert = '', key }: Pem): string | undefined {
  const certificate = certificateIn(cert);
  if (!certificate) return 'certFile has no complete PEM certificate';
  if (!key || !certificate.checkPrivateKey(createPrivateKey(key)))
    return 'keyFile does not have the private key of the certificate';
  if (Date.parse(certificate.validTo) <= nodeClock.wallMs())
    return `the certificate in certFile expired on ${certificate.validTo}`;
  return undefined;
}

const caProblem = ({ ca }: Pem): string | undefined =>
  ca === undefined || certificateIn(ca) ? undefined : 'caFile has no complete PEM certificate';

const RELOAD_INTERVAL_MS = 10_000;

/** The TLS certificate and key of this process. Changed files are reloaded and apply to new connections. */
export class TlsIdentity {
  readonly #files: TlsFiles;
  readonly #logger: Logger;
  readonly #listeners = new Set<(pem: Pem) => void>();
  #pem: Pem;

  /** @throws Error if a file cannot be read or the key does not match the certificate */
  constructor(files: TlsFiles, logger: Logger) {
    this.#files = files;
    this.#logger = logger;
    this.#pem = this.#read();
    // The node still starts: it may have plaintext listeners, and it loads corrected files without a restart.
    for (const problem of [certificateProblem(this.#pem), caProblem(this.#pem)])
      if (problem) logger.error({ ...files }, `The TLS files must be replaced: ${problem}`);
  }

  get pem(): Pem {
    return this.#pem;
  }

  /** Starts polling the files for changes. */
  watch(timers: Timers): void {
    timers.set(RELOAD_INTERVAL_MS, () => {
      this.reload();
      this.watch(timers);
    });
  }

  onChange(listener: (pem: Pem) => void): void {
    this.#listeners.add(listener);
  }

  #read(): Pem {
    const { certFile, keyFile, caFile } = this.#files;
    const pem = {
      cert: readFileSync(certFile, 'utf8'),
      key: readFileSync(keyFile, 'utf8'),
      ...(caFile !== undefined && { ca: readFileSync(caFile, 'utf8') }),
    };
    checkPem(pem);
    return pem;
  }

  /** Rereads the files and applies them if they have changed, unless a changed file is unusable. */
  reload(): void {
    try {
      const pem = this.#read();
      const { cert, key, ca } = this.#pem;
      const [isNewCertificate, isNewCa] = [pem.cert !== cert || pem.key !== key, pem.ca !== ca];
      if (!isNewCertificate && !isNewCa) return;
      const problem = (isNewCertificate && certificateProblem(pem)) || (isNewCa && caProblem(pem));
      if (problem) throw new Error(problem);
      this.#pem = pem;
      for (const listener of this.#listeners) listener(pem);
      this.#logger.info({ ...this.#files }, 'The TLS certificate was reloaded');
    } catch (err) {
      // Only warn, since the next reload may succeed. During a rotation the files are replaced one at a time,
      // so the key and certificate may briefly not match.
      this.#logger.warn(
        { ...this.#files, err },
        'The TLS certificate could not be reloaded; keeping the previous one',
      );
    }
  }
}

export interface ListenerTls {
  readonly identity: TlsIdentity;
  /** Whether plaintext connections are refused. Otherwise the port accepts both TLS and plaintext. */
  readonly isRequired: boolean;
  readonly clientCertificates: 'none' | 'requested' | 'required';
}

const HANDSHAKE_TIMEOUT_MS = 10_000;
/** The first byte of a TLS handshake (RFC 8446 section 5.1), which distinguishes it from plaintext requests. */
const HANDSHAKE = 22;

/**
 * Returns a front server that detects and terminates TLS, then passes each connection to `server`. Listen on
 * the returned server.
 */
export function tlsFrontServer(
  server: Server,
  { identity, isRequired, clientCertificates }: ListenerTls,
  logger: Logger,
  clientOf = remoteOf,
): Server {
  const secure = createTlsServer(
    {
      ...identity.pem,
      minVersion: 'TLSv1.2',
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      requestCert: clientCertificates !== 'none',
      rejectUnauthorized: clientCertificates === 'required',
    },
    (socket) => server.emit('connection', socket),
  );
  identity.onChange((pem) => secure.setSecureContext(pem));
  secure.on('tlsClientError', ({ message: reason }, socket) => {
    logger.info({ remote: clientOf(socket), reason }, 'A TLS handshake failed');
    socket.destroy();
  });
  return createServer((socket) => {
    const silent = () => socket.destroy();
    socket.on('error', silent);
    socket.setTimeout(HANDSHAKE_TIMEOUT_MS, silent);
    socket.once('data', (first) => {
      socket.pause();
      socket.off('error', silent);
      socket.setTimeout(0);
      socket.off('timeout', silent);
      socket.unshift(first);
      if (first[0] === HANDSHAKE) {
        // Hand the socket to the TLS server. No `resume` is needed: that server starts reading by itself,
        // beginning with the bytes that were put back after detecting TLS.
        secure.emit('connection', socket);
      } else if (isRequired) {
        const fields = { remote: clientOf(socket), configKey: 'security.tls.mode' };
        logger.warn(fields, 'A connection was refused: it does not use TLS');
        socket.destroy();
      } else {
        server.emit('connection', socket);
        socket.resume();
      }
    });
  });
}

/** Returns the peer's TLS identity, or undefined for a plaintext socket. */
export function tlsOf(socket: Socket): ConnectionTls | undefined {
  const secure = socket as TLSSocket;
  // Test the value of `encrypted`, not its presence, since some runtimes define it on plaintext sockets too.
  if (secure.encrypted !== true) return undefined;
  const certificate = secure.authorized ? secure.getPeerX509Certificate() : undefined;
  return { subject: certificate && distinguishedName(certificate.subject) };
}

/**
 * Formats a distinguished name as Kafka does (RFC 2253), most specific part first: `CN=alice,O=Example`.
 * Node.js has already escaped the values, and joins multi-valued parts with ` + `.
 */
function distinguishedName(subject: string): string {
  const parts = subject.split('\n').map((part) => part.replaceAll(' + ', '+'));
  return parts.reverse().join(',');
}
