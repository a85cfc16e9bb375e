import { readFileSync } from 'node:fs';
import * as z from 'zod';
import { asError } from '../../../core/platform/as-error.ts';
import { silentMeter } from '../../../core/platform/metrics/silent-meter.ts';
import { checkPeer } from '../../../core/platform/process/peers.ts';
import { peerImportError } from '../../runtime/errors.ts';
import { SinkError } from '../errors.ts';
import { kindOf } from '../kind.ts';
import { STORE_WAIT_MS } from '../pauses.ts';
import { Documents } from './documents.ts';
import { HAS_TIME, INDEX_NAME, operationOf } from './operations.ts';
import { OpenSearchStore } from './store.ts';

/** The request timeout. It is longer than the minute that OpenSearch itself waits for an unavailable shard. */
const REQUEST_TIMEOUT_MS = 90_000;

const keys = {
  url: z
    .union([z.url().transform((one) => [one]), z.array(z.url()).min(1)])
    .describe('The URL of the cluster, such as https://search.example:9200, or a list of node URLs'),
  username: z.string().optional().describe('The user name for HTTP Basic authentication'),
  password: z.string().optional().describe('The password for HTTP Basic authentication'),
  apiKey: z
    .string()
    .optional()
    .describe('An Elasticsearch API key in base64, used instead of a user name and password'),
  awsRegion: z
    .string()
    .optional()
    .describe(
      'The region of an Amazon OpenSearch Service: requests are signed with the credentials that its SDK finds (`npm install @aws-sdk/credential-provider-node`)',
    ),
  awsService: z
    .enum(['es', 'aoss'])
    .optional()
    .describe(
      'The service that requests are signed for; `aoss` (Serverless) if the host name has `.aoss.`, otherwise `es`',
    ),
  caFile: z.string().optional().describe("A file with the certificate of the store's CA, in PEM"),
  index: z
    .string()
    .regex(INDEX_NAME, 'the only placeholders allowed are {topic}, {date}, {month} and {year}')
    .default('{topic}')
    .describe(
      'The index or data stream to write to. It may contain `{topic}`, and the record timestamp in UTC as `{date}` (2026.12.24), `{month}` or `{year}`',
    ),
  mode: z
    .enum(['insert', 'upsert', 'stream'])
    .default('insert')
    .describe(
      'The [write mode](../guides/sink-opensearch.md#write-modes): one document per record, one per key, or a data stream. The edition requires this key',
    ),
  valueTypes: z
    .enum(['legacy', 'logical'])
    .default('legacy')
    .describe(
      'The [representation](values.md#opensearch-documents) of keys and values that have a schema; use `logical` for new indexes. The edition requires this key with a schema',
    ),
};

/** The sink for OpenSearch and Elasticsearch. It uses their common bulk API. */
export const openSearch = kindOf({
  keys,
  async open(settings, logger, meter = silentMeter) {
    const { url, username, password, apiKey, awsRegion, caFile, index, mode } = settings;
    const service = settings.awsService ?? awsServiceOf(url);
    if (service === 'aoss' && awsRegion === undefined)
      throw new SinkError('INVALID_CONFIG', 'OpenSearch Serverless requires awsRegion');
    if (service === 'aoss' && mode === 'stream')
      throw new SinkError('INVALID_CONFIG', 'mode: OpenSearch Serverless has no data streams; use insert');
    if (mode === 'upsert' && HAS_TIME.test(index))
      logger.warn(
        { index },
        'With mode: upsert and a time in the name of the index, an update or a tombstone cannot replace or delete a document in the index of another period. Remove {date}, {month} and {year} from index to keep one document per key',
      );
    const { Client } = await loadLibrary();
    const signer = awsRegion === undefined ? {} : (await loadSigner())({ region: awsRegion, service });
    const client = new Client({
      nodes: url,
      ...signer,
      // Disable the client library's retries, because the sink retries failed requests itself and logs each
      // retry.
      maxRetries: 0,
      requestTimeout: REQUEST_TIMEOUT_MS,
      ...(username !== undefined && password !== undefined ? { auth: { username, password } } : {}),
      ...(apiKey === undefined ? {} : { headers: { authorization: `ApiKey ${apiKey}` } }),
      ...(caFile === undefined ? {} : { ssl: { ca: fileOf(caFile) } }),
    });
    // OpenSearch Serverless manages its shards itself.
    const shardWaitMs = settings.onFailure === 'pause' && service !== 'aoss' ? STORE_WAIT_MS : undefined;
    const store = new OpenSearchStore(
      { client, logger, meter },
      { ...settings, shardWaitMs, documents: await Documents.create(settings) },
    );
    try {
      await store.checkAvailable();
      return store;
    } catch (error) {
      await store.close();
      throw error;
    }
  },
  async preview(settings, records) {
    const target = { ...settings, documents: await Documents.create(settings) };
    await target.documents.prepare(records);
    const texts = records.map((record) => {
      const operation = operationOf(record, { topicId: record.topic }, target);
      if (!operation) return '';
      return 'reason' in operation ? `rejected: ${operation.reason}\n` : operation.lines;
    });
    return texts.join('');
  },
});

/**
 * Returns the AWS service name for request signing. OpenSearch Serverless (`aoss`) is recognized by hosts
 * such as `ID.eu-west-1.aoss.amazonaws.com` and `ID.aoss.eu-west-1.on.aws`.
 */
export const awsServiceOf = (urls: readonly string[]): 'es' | 'aoss' =>
  urls.some((url) => new URL(url).hostname.includes('.aoss.')) ? 'aoss' : 'es';

function fileOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    throw new SinkError('INVALID_CONFIG', `caFile: ${asError(error).message}`, { cause: error });
  }
}

async function loadLibrary() {
  checkPeer('@opensearch-project/opensearch');
  try {
    return await import('@opensearch-project/opensearch');
  } catch (cause) {
    throw peerImportError('@opensearch-project/opensearch', cause);
  }
}

async function loadSigner() {
  try {
    return (await import('@opensearch-project/opensearch/aws-v3')).AwsSigv4Signer;
  } catch (cause) {
    throw peerImportError('@opensearch-project/opensearch', cause);
  }
}
