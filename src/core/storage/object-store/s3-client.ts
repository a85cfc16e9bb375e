/** Configures the AWS SDK. */

import type { S3Client, S3ClientConfig } from '@aws-sdk/client-s3';
import type { S3Settings } from './location.ts';
import { rejectsCredentials } from './s3-errors.ts';

/** The SDK is an optional dependency, so callers load it. A static import would fail the bundling of an application. */
export type S3Sdk = typeof import('@aws-sdk/client-s3');

const CONNECT_MS_MAX = 10_000;
const IDLE_TIMEOUT_MS = 60_000;

/** Creates a client that works with Amazon S3 and with compatible servers. */
export function createS3Client(sdk: S3Sdk, settings: S3Settings, overrides: S3ClientConfig = {}): S3Client {
  const {
    region,
    endpoint,
    forcePathStyle = endpoint !== undefined,
    accessKeyId,
    secretAccessKey,
  } = settings;
  // Most compatible servers have no regions, but a signature requires one.
  const fallback =
    region === undefined && endpoint !== undefined ? configuredRegion(sdk, 'us-east-1') : undefined;
  const location = { ...(region !== undefined && { region }), ...(fallback && { region: () => fallback }) };
  const rotating = accessKeyId && secretAccessKey ? undefined : new RotatingCredentials(sdk, location);
  const client = new sdk.S3Client({
    ...location,
    ...(rotating && { credentials: rotating.provider }),
    ...(endpoint !== undefined && { endpoint }),
    ...(accessKeyId && secretAccessKey && { credentials: { accessKeyId, secretAccessKey } }),
    forcePathStyle,
    // Callers retry, because the SDK cannot repeat a streamed upload or an interrupted download.
    maxAttempts: 1,
    // Many compatible servers do not support the SDK's automatic checksums. Callers add their own.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    // By default the SDK prints a warning for every failed upload.
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    requestHandler: { connectionTimeout: CONNECT_MS_MAX, socketTimeout: IDLE_TIMEOUT_MS },
    ...overrides,
  });
  rotating?.attach(client);
  return client;
}

/** The SDK's default credentials, looked up again when the server rejects them. The SDK reads a file only once. */
class RotatingCredentials {
  /** `memoized` keeps the client from caching the result. */
  readonly provider = Object.assign(() => this.#current(), { memoized: true });
  readonly #sdk: S3Sdk;
  readonly #config: S3ClientConfig;
  #current: S3Client['config']['credentials'];

  constructor(sdk: S3Sdk, location: S3ClientConfig) {
    this.#sdk = sdk;
    this.#config = { ...location, ignoreCache: true } as S3ClientConfig;
    this.#current = new this.#sdk.S3Client(this.#config).config.credentials;
  }

  /** Repeats a rejected request if the credentials have changed. */
  attach(client: S3Client): void {
    client.middlewareStack.add(
      (next) => async (args) => {
        const used = this.#current;
        try {
          return await next(args);
        } catch (error) {
          if (!rejectsCredentials(error) || !(await this.#differFrom(used))) throw error;
          const { Body } = args.input as { readonly Body?: unknown };
          if (Body === undefined || Body instanceof Uint8Array) return next(args);
          // A stream cannot be sent twice. Without a status, the caller retries the upload.
          throw new Error('the credentials were rotated during the upload');
        }
      },
      { step: 'initialize' },
    );
  }

  async #differFrom(used: S3Client['config']['credentials']): Promise<boolean> {
    try {
      const fresh =
        this.#current === used ? new this.#sdk.S3Client(this.#config).config.credentials : this.#current;
      const [before, after] = await Promise.all([used(), fresh()]);
      this.#current = fresh;
      return before.secretAccessKey !== after.secretAccessKey || before.sessionToken !== after.sessionToken;
    } catch {
      // The file may be missing while it is replaced. The next rejection looks again.
      return false;
    }
  }
}

/** Returns the region in the AWS environment variables or profile, which only a client can look up. */
const configuredRegion = (sdk: S3Sdk, otherwise: string): Promise<string> =>
  new sdk.S3Client().config.region().catch(() => otherwise);
