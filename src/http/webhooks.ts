/** Stores a request as it was sent, so that a consumer can verify its signature. */

import type { HttpResponse } from '../core/platform/ports.ts';
import type { RecordHeader } from '../core/protocol/records/record-batch-builder.ts';
import { excerpt } from '../values/json.ts';
import { CREDENTIALS_PARAMETER, TOKEN_PARAMETER } from './authentication.ts';
import { readBody } from './body.ts';
import { badRequest, HttpError, invalidRecord } from './errors.ts';
import type { Call } from './host.ts';
import { type Services, writeResponse } from './produce.ts';
import { openForWriting } from './topics.ts';

/** These describe the body, and include the attributes of a CloudEvent in binary mode. */
const ALWAYS_STORED = /^(content-type|content-encoding|ce-.+)$/;
/** The signatures and event ids of Stripe, GitHub, Standard Webhooks and Svix. */
const STORED_BY_DEFAULT = [
  'stripe-signature',
  'x-hub-signature-256',
  'x-github-event',
  'x-github-delivery',
  ...['webhook', 'svix'].flatMap((prefix) => [`${prefix}-id`, `${prefix}-timestamp`, `${prefix}-signature`]),
];
const CREDENTIAL = /authorization|cookie|password|secret|api-?key|(^|-)token$/;
/** Holds the query parameters that the provider has added. No HTTP header can have this name. */
const QUERY_HEADER = ':query';

export async function produceWebhook(call: Call, { writer }: Services): Promise<HttpResponse> {
  const { request, query, name: topic } = call;
  // This route accepts HTML forms, which a browser sends with its cached credentials and without a preflight.
  if (request.headers.origin !== undefined && request.originTrust !== 'listed')
    throw new HttpError(
      403,
      'ORIGIN_NOT_ALLOWED',
      'a page must be named in allowedOrigins to send a webhook',
    );
  query.exclusive('key', 'keyHeader');
  const [fixedKey, keyHeader] = [query.text('key'), query.text('keyHeader')?.toLowerCase()];
  const chosen = query.all('header').map((name) => name.toLowerCase());
  for (const name of keyHeader === undefined ? chosen : [keyHeader, ...chosen])
    if (CREDENTIAL.test(name)) throw notStored(name);
  const key = keyHeader === undefined ? fixedKey : headerValue(call, keyHeader);
  if (keyHeader !== undefined && key === undefined)
    throw invalidRecord(`the request has no header ${excerpt(keyHeader)} for its key`);
  const names = chosen.length > 0 ? chosen : STORED_BY_DEFAULT;
  const headers = Object.keys(request.headers)
    .filter((name) => ALWAYS_STORED.test(name) || names.includes(name))
    .map((name): RecordHeader => ({ key: name, value: headerValue(call, name) ?? null }));
  const added = addedParameters(call);
  if (added !== '') headers.push({ key: QUERY_HEADER, value: Buffer.from(added, 'latin1') });
  const partition = query.integer('partition');
  await openForWriting(call);
  const value = await readBody(call);
  const record = { topic, partition, key: key === undefined ? null : Buffer.from(key), value, headers };
  return writeResponse('records', await writer.write(call, [record], { ignoresHeaders: true }));
}

/** Returns the parameters that are not the node's own, without those that may hold credentials. */
function addedParameters(call: Call): string {
  const secrets = secretsOf(call);
  const isSafe = (pair: string) => {
    const text = decodeURIComponent(pair.replaceAll('+', ' '));
    const name = text.replace(/=.*/s, '').toLowerCase().replaceAll('_', '-');
    return !CREDENTIAL.test(name) && !secrets.some((secret) => text.includes(secret));
  };
  return call.query.others.filter(isSafe).join('&');
}

/** A proxy may copy the URL, or the credentials in it, into a header. */
function secretsOf({ request: { headers, url }, query }: Call): string[] {
  const secrets = [query.text(TOKEN_PARAMETER), query.text(CREDENTIALS_PARAMETER)].flatMap((secret) =>
    secret ? [secret, url.slice(url.indexOf('?') + 1)] : [],
  );
  const sent = headers.authorization?.split(' ').at(-1);
  return sent ? [sent, ...secrets] : secrets;
}

/** Returns the bytes of a header, which Node.js has decoded as Latin-1. */
function headerValue(call: Call, name: string): Uint8Array | undefined {
  const { headers } = call.request;
  if (!Object.hasOwn(headers, name)) return undefined;
  const value = String(headers[name]);
  if (secretsOf(call).some((secret) => value.includes(secret))) throw notStored(name);
  return Buffer.from(value, 'latin1');
}

const notStored = (name: string): HttpError =>
  badRequest(`the header ${excerpt(name)} may hold credentials, and is never stored`);
