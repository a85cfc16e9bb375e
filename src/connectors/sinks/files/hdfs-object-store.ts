import { once } from 'node:events';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { asError } from '../../../core/platform/as-error.ts';
import { nodeRandom } from '../../../core/platform/crypto/random.ts';
import { SinkError } from '../errors.ts';
import type { ScratchFile } from './scratch-file.ts';
import { AccessDenied, type Metadata, type WriteOnceStore } from './write-once-store.ts';

/** The extended attribute that stores a file's metadata as JSON. */
const ATTRIBUTE = 'user.odradek';
/** The WebHDFS prefix for an attribute value in base64. */
const BASE64 = '0s';
const CREATED = 201;
/** The timeout for transferring a whole file. */
const UPLOAD_MS_MAX = 600_000;

interface Options {
  /** The URLs of the name nodes, one of which is active. */
  readonly urls: readonly string[];
  readonly user: string | undefined;
  /** A name node that has not responded after this time counts as unavailable. */
  readonly nameNodeTimeoutMs: number;
}

interface NameNodeResponse {
  readonly status: number;
  readonly location: string | null;
  readonly body: Buffer;
}

interface Listing {
  readonly FileStatuses: {
    readonly FileStatus: readonly { readonly pathSuffix: string; readonly type: string }[];
  };
}

/**
 * An object store on HDFS, accessed through WebHDFS. Uploads are not atomic, so a file is written to a
 * temporary directory that readers ignore, and then renamed. The rename fails if the target exists.
 */
export class HdfsObjectStore implements WriteOnceStore {
  readonly #options: Options;
  #active = 0;

  constructor(options: Options) {
    this.#options = options;
  }

  /** @throws SinkError if HDFS denies access */
  async check(): Promise<void> {
    await this.#callNameNode('GET', '', { op: 'GETFILESTATUS' });
  }

  async create(name: string, content: ScratchFile, metadata: Metadata): Promise<boolean> {
    const stagingDirectory = name.replace(/[^/]+$/, '_$&');
    const temporary = `${stagingDirectory}/${Buffer.from(nodeRandom.bytes(8)).toString('hex')}`;
    await this.#upload(temporary, content);
    const value = BASE64 + Buffer.from(JSON.stringify(metadata)).toString('base64');
    await this.#callNameNode('PUT', temporary, {
      op: 'SETXATTR',
      'xattr.name': ATTRIBUTE,
      'xattr.value': value,
      flag: 'CREATE',
    });
    const renamed = await this.#callNameNode('PUT', temporary, { op: 'RENAME', destination: `/${name}` });
    // Deleting the staging directory also removes partial uploads left by crashed processes.
    await this.#callNameNode('DELETE', stagingDirectory, { op: 'DELETE', recursive: 'true' });
    return (JSON.parse(renamed.body.toString()) as { readonly boolean: boolean }).boolean;
  }

  async metadata(name: string): Promise<Metadata | undefined> {
    const result = await this.#callNameNode('GET', name, { op: 'GETXATTRS', encoding: 'base64' }, 404);
    if (result.status === 404) return undefined;
    const { XAttrs } = JSON.parse(result.body.toString()) as {
      readonly XAttrs: readonly { readonly name: string; readonly value: string }[];
    };
    const value = XAttrs.find((attribute) => attribute.name === ATTRIBUTE)?.value;
    return value === undefined
      ? {}
      : JSON.parse(Buffer.from(value.slice(BASE64.length), 'base64').toString());
  }

  async tail(name: string, length: number): Promise<Buffer> {
    const { body } = await this.#callNameNode('GET', name, { op: 'GETFILESTATUS' });
    const { FileStatus } = JSON.parse(body.toString()) as {
      readonly FileStatus: { readonly length: number };
    };
    const offset = String(Math.max(0, FileStatus.length - length));
    // A name node redirects the read to a data node, whereas an HttpFS gateway returns the data directly.
    const opened = await this.#callNameNode('GET', name, { op: 'OPEN', offset }, 307);
    if (!opened.location) return opened.body;
    const response = await fetch(opened.location, { signal: AbortSignal.timeout(UPLOAD_MS_MAX) });
    if (!response.ok) throw errorOf(name, response.status, await response.text());
    return Buffer.from(await response.arrayBuffer());
  }

  async *list(directory: string): AsyncGenerator<string> {
    const { status, body } = await this.#callNameNode('GET', directory, { op: 'LISTSTATUS' }, 404);
    if (status === 404) return;
    for (const { pathSuffix, type } of (JSON.parse(body.toString()) as Listing).FileStatuses.FileStatus) {
      if (type === 'DIRECTORY') yield* this.list(`${directory}${pathSuffix}/`);
      else yield directory + pathSuffix;
    }
  }

  async remove(name: string): Promise<void> {
    await this.#callNameNode('DELETE', name, { op: 'DELETE' });
  }

  async close(): Promise<void> {}

  /** Uploads a file to the data node that the name node redirects to. */
  async #upload(name: string, content: ScratchFile): Promise<void> {
    const { location } = await this.#callNameNode('PUT', name, { op: 'CREATE', overwrite: 'false' }, 307);
    const url = new URL(location ?? '');
    // Use Node's HTTP client instead of `fetch`. HDFS data nodes send an unsolicited `100 Continue` response,
    // which `fetch` treats as an error.
    const upload = (url.protocol === 'https:' ? https : http).request(url, {
      method: 'PUT',
      headers: { 'content-type': 'application/octet-stream', 'content-length': content.bytes },
      signal: AbortSignal.timeout(UPLOAD_MS_MAX),
    });
    const [[response]] = (await Promise.all([
      once(upload, 'response'),
      pipeline(content.read(), upload),
    ])) as [[IncomingMessage], unknown];
    const result = await text(response);
    if (response.statusCode !== CREATED) throw errorOf(name, response.statusCode, result);
  }

  /** Tries each name node once, starting with the one that responded last. */
  async #callNameNode(
    method: string,
    name: string,
    parameters: Readonly<Record<string, string>>,
    expected = 200,
  ): Promise<NameNodeResponse> {
    const { urls, user } = this.#options;
    const path = name.split('/').map(encodeURIComponent).join('/');
    const query = new URLSearchParams({
      ...parameters,
      ...(user === undefined ? {} : { 'user.name': user }),
    });
    const failures: string[] = [];
    for (const url of [...urls.slice(this.#active), ...urls.slice(0, this.#active)]) {
      const response = await this.#request(method, `${url}/webhdfs/v1/${path}?${query}`);
      if (typeof response === 'string') {
        failures.push(`${new URL(url).host}: ${response}`);
        continue;
      }
      this.#active = urls.indexOf(url);
      if (response.status < 300 || response.status === expected) return response;
      throw errorOf(name, response.status, response.body.toString());
    }
    throw new Error(`/${name}: no name node is available (${failures.join('; ')})`);
  }

  /**
   * Sends a request to one name node. If that node is unavailable or in standby, returns the reason as a
   * string instead of a response.
   */
  async #request(method: string, url: string): Promise<NameNodeResponse | string> {
    const { nameNodeTimeoutMs } = this.#options;
    const signal = AbortSignal.timeout(nameNodeTimeoutMs);
    try {
      const response = await fetch(url, { method, redirect: 'manual', signal });
      const { ok, status, headers } = response;
      const body = Buffer.from(await response.arrayBuffer());
      const exception = ok ? undefined : exceptionIn(body.toString());
      if (exception?.exception === 'StandbyException') return 'it is in standby';
      // A 5xx response without a Hadoop `RemoteException` comes from a proxy in front of the name node, so
      // treat the name node as unavailable.
      if (status >= 500 && !exception) return `HTTP status ${status}`;
      return { status, location: headers.get('location'), body };
    } catch (error) {
      if (signal.aborted) return `no response within nameNodeTimeoutMs (${nameNodeTimeoutMs})`;
      return asError(asError(error).cause ?? error).message;
    }
  }
}

interface RemoteException {
  readonly exception?: string;
  readonly message?: string;
}

function exceptionIn(body: string): RemoteException | undefined {
  try {
    return (JSON.parse(body) as { readonly RemoteException?: RemoteException }).RemoteException;
  } catch {
    // The body is not JSON, for example an HTML error page.
    return undefined;
  }
}

function errorOf(name: string, status: number | undefined, body: string): Error {
  const exception = exceptionIn(body);
  const message = `/${name}: ${exception?.message?.split('\n')[0] ?? `HTTP status ${status}`}`;
  if (exception?.exception === 'AccessControlException') return new AccessDenied(message);
  return status === 401 ? new SinkError('STORE_REFUSES', message) : new Error(message);
}
