import { readFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { createSecureContext, createServer as createTlsServer, type TLSSocket } from 'node:tls';
import type { ConnectionTls, Logger, Timers } from '../platform/ports.ts';
import { remoteOf } from './sockets.ts';

/** The names of PEM files. */
export interface TlsFiles {
  /** The certificate, followed by those that lead to its authority. */
  readonly certFile: string;
  readonly keyFile: string;
  /** The authorities of the certificates of other nodes and of clients; those of the system by default. */
  readonly caFile?: string | undefined;
}

/** The contents of these files. */
export interface Pem {
  readonly cert?: string;
  readonly key?: string;
  readonly ca?: string;
}

const RELOAD_INTERVAL_MS = 10_000;

/** The certificate and the key of this process. Changed files are read anew, for connections that are made later. */
export class TlsIdentity {
  readonly #files: TlsFiles;
  readonly #logger: Logger;
  readonly #listeners = new Set<(pem: Pem) => void>();
  #pem: Pem;

  /** @throws Error when a file cannot be read, or does not fit the others */
  constructor(files: TlsFiles, logger: Logger) {
    this.#files = files;
    this.#logger = logger;
    this.#pem = this.#read();
  }

  get pem(): Pem {
    return this.#pem;
  }

  /** Looks for changes from now on. */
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
    createSecureContext(pem);
    return pem;
  }

  /** Reads the files anew, if they have changed. */
  reload(): void {
    try {
      const pem = this.#read();
      const { cert, key, ca } = this.#pem;
      if (pem.cert === cert && pem.key === key && pem.ca === ca) return;
      this.#pem = pem;
      for (const listener of this.#listeners) listener(pem);
      this.#logger.info({ ...this.#files }, 'The certificate was read anew');
    } catch (err) {
      // Files are replaced one by one, so for a moment they may not fit.
      this.#logger.warn({ ...this.#files, err }, 'The certificate cannot be read anew; the old one stays');
    }
  }
}

export interface TlsAcceptance {
  readonly identity: TlsIdentity;
  /** Refuses connections without TLS. Otherwise a port takes both kinds. */
  readonly isRequired: boolean;
  readonly clientCertificates: 'none' | 'requested' | 'required';
}

const HANDSHAKE_TIMEOUT_MS = 10_000;
/** The first byte of a TLS handshake (RFC 8446 section 5.1). No request begins like this. */
const HANDSHAKE = 22;

/**
 * Returns the server that listens in the place of `server`, and hands it the connections: those with TLS once their
 * handshake is done.
 */
export function behindTls(
  server: Server,
  { identity, isRequired, clientCertificates }: TlsAcceptance,
  logger: Logger,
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
    logger.info({ remote: remoteOf(socket), reason }, 'A TLS handshake failed');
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
        // It reads the socket itself, beginning with what was put back.
        secure.emit('connection', socket);
      } else if (isRequired) {
        const fields = { remote: remoteOf(socket), configKey: 'security.tls.mode' };
        logger.warn(fields, 'A connection was refused: it does not use TLS');
        socket.destroy();
      } else {
        server.emit('connection', socket);
        socket.resume();
      }
    });
  });
}

/** Returns the facts that TLS tells of the other side; undefined on a connection without it. */
export function tlsOf(socket: Socket): ConnectionTls | undefined {
  const secure = socket as TLSSocket;
  // Other runtimes have this property on every socket.
  if (secure.encrypted !== true) return undefined;
  const certificate = secure.authorized ? secure.getPeerX509Certificate() : undefined;
  return { subject: certificate && distinguishedName(certificate.subject) };
}

/**
 * A name as Kafka writes it (RFC 2253): the most specific part first, such as `CN=alice,O=Example`. Node.js has escaped
 * the values already, and joins those of one part with ` + `.
 */
function distinguishedName(subject: string): string {
  const parts = subject.split('\n').map((part) => part.replaceAll(' + ', '+'));
  return parts.reverse().join(',');
}
