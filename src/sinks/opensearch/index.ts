import { readFileSync } from 'node:fs';
import * as z from 'zod';
import { asError } from '../../platform/as-error.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import { SinkError } from '../errors.ts';
import { kindOf, peer } from '../kind.ts';
import { failureOf, statusOf } from './answers.ts';
import { Documents } from './documents.ts';
import { HAS_TIME, INDEX_NAME, operationOf } from './operations.ts';
import { OpenSearchStore } from './store.ts';

/** The store itself waits up to a minute for a shard that is away. */
const REQUEST_TIMEOUT_MS = 90_000;

const keys = {
  url: z
    .union([z.url().transform((one) => [one]), z.array(z.url()).min(1)])
    .describe('Where the store answers, such as https://search.example:9200, or a list of its nodes'),
  username: z.string().optional().describe('Who writes'),
  password: z.string().optional().describe('The password of that user'),
  apiKey: z.string().optional().describe('A key of Elasticsearch, in base64, instead of a user'),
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
    .regex(INDEX_NAME, 'it may have {topic}, {date}, {month} and {year}, and no other braces')
    .default('{topic}')
    .describe(
      'The index, or data stream, to write to. It may have parts of the record: `{topic}`, and its time in UTC as `{date}` (2026.12.24), `{month}` or `{year}`',
    ),
  mode: z
    .enum(['insert', 'upsert', 'stream'])
    .default('insert')
    .describe('Which document a record becomes: see below'),
  valueTypes: z
    .enum(['legacy', 'logical'])
    .default('legacy')
    .describe('How values and keys with a schema are written; `logical` suits new indexes: see below'),
};

/** Documents in OpenSearch or Elasticsearch, by the bulk API that both have. */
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
    const { Client } = await peer(
      '@opensearch-project/opensearch',
      () => import('@opensearch-project/opensearch'),
    );
    const signer =
      awsRegion === undefined
        ? {}
        : (await import('@opensearch-project/opensearch/aws-v3')).AwsSigv4Signer({
            region: awsRegion,
            service,
          });
    const client = new Client({
      nodes: url,
      ...signer,
      // A request that fails is repeated by the sink, which says so.
      maxRetries: 0,
      requestTimeout: REQUEST_TIMEOUT_MS,
      ...(username !== undefined && password !== undefined ? { auth: { username, password } } : {}),
      ...(apiKey === undefined ? {} : { headers: { authorization: `ApiKey ${apiKey}` } }),
      ...(caFile === undefined ? {} : { ssl: { ca: fileOf(caFile) } }),
    });
    try {
      await client.info();
    } catch (error) {
      // A user who may only write has no right to ask for the version, and Amazon's serverless kind tells none.
      if (![403, 404].includes(statusOf(error) ?? 0)) {
        await client.close();
        throw failureOf(error);
      }
    }
    return new OpenSearchStore(
      { client, logger, meter },
      { ...settings, documents: await Documents.create(settings) },
    );
  },
  async preview(settings, records) {
    const target = { ...settings, documents: await Documents.create(settings) };
    await target.documents.prepare(records);
    const texts = records.map((record) => {
      const operation = operationOf(record, record.topic, target);
      if (!operation) return '';
      return 'reason' in operation ? `rejected: ${operation.reason}\n` : operation.lines;
    });
    return texts.join('');
  },
});

/** Serverless collections have hosts such as `ID.eu-west-1.aoss.amazonaws.com` and `ID.aoss.eu-west-1.on.aws`. */
export const awsServiceOf = (urls: readonly string[]): 'es' | 'aoss' =>
  urls.some((url) => new URL(url).hostname.includes('.aoss.')) ? 'aoss' : 'es';

function fileOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    throw new SinkError('INVALID_CONFIG', `caFile: ${asError(error).message}`, { cause: error });
  }
}
