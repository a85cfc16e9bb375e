/** An HTTP client that checks every exchange against the OpenAPI document. */
import { Ajv2020 } from 'ajv/dist/2020.js';
import { SignJWT } from 'jose';
import { expect, onTestFinished } from 'vitest';
import { SCHEMAS } from '../../src/http/openapi-components.ts';
import { isRestProxyPath, OPERATIONS } from '../../src/http/operations.ts';
import type { TestCluster } from '../../src/testing/index.ts';

const ajv = new Ajv2020({ strict: false, validateFormats: false }).addSchema(
  { components: { schemas: SCHEMAS } },
  'api',
);
const validators = new Map<string, ReturnType<typeof ajv.compile>>();

function expectValid(schema: object | undefined, value: unknown): void {
  const text = JSON.stringify(schema).replaceAll('"#/', '"api#/');
  const validate = validators.get(text) ?? ajv.compile(JSON.parse(text));
  validators.set(text, validate);
  expect(validate(value) ? [] : validate.errors).toEqual([]);
}

export const oauthBearer = {
  secret: 'a secret of at least thirty-two characters',
  expectedAudience: ['odradek'],
};
export const tokenOf = (sub: string, lifetime = '1h'): Promise<string> =>
  new SignJWT({ aud: 'odradek', sub })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime(lifetime)
    .sign(Buffer.from(oauthBearer.secret));

export const originOf = (cluster: TestCluster, nodeId = 1): string =>
  cluster.node(nodeId).url.replace('ws', 'http');

type Headers = Record<string, string>;
type Json = ReturnType<typeof JSON.parse>;

export interface Reply extends Pick<Response, 'status' | 'headers'> {
  readonly text: string;
  readonly body: Json;
}

/** Sends a POST if there is a body, and a GET otherwise. */
export async function http(url: string, sent?: object | string, extra: Headers = {}): Promise<Reply> {
  const method = sent === undefined ? 'GET' : 'POST';
  const isRaw = typeof sent === 'string' || sent instanceof Uint8Array;
  const headers = { 'content-type': 'application/json', ...extra };
  const response = await fetch(url, {
    method,
    headers,
    body: isRaw ? (sent as string) : JSON.stringify(sent),
  });
  const text = await response.text();
  const body = JSON.parse(text);
  const { pathname } = new URL(url);
  const operation = OPERATIONS.find(
    (each) =>
      each.method === method &&
      new RegExp(`^(/kafka)?${each.path.replace(/\{\w+\}/g, '[^/]+')}$`).test(pathname),
  );
  if (response.ok) {
    expect(response.status).toBe(operation?.status ?? 200);
    expectValid(operation?.response[response.headers.get('content-type') ?? ''], body);
    if (sent && !isRaw) expectValid(operation?.request?.[headers['content-type']], sent);
  } else expectValid(isRestProxyPath(pathname) ? SCHEMAS.RestProxyError : SCHEMAS.Failure, body);
  return { status: response.status, headers: response.headers, text, body };
}

export const valuesAt = async (url: string, headers?: Headers): Promise<unknown[]> =>
  (await http(url, undefined, headers)).body.records.map(({ value }: Json) => value);

/** Opens an event stream. The result returns the next event that has data, or undefined at the end. */
export async function follow(url: string, headers: Headers = {}): Promise<() => Promise<Json>> {
  const response = await fetch(url, { headers });
  if (!response.ok) expect.fail(`${response.status} ${await response.text()}`);
  expect(response.headers.get('content-type')).toBe('text/event-stream');
  const reader = (response.body as ReadableStream).pipeThrough(new TextDecoderStream()).getReader();
  onTestFinished(() => reader.cancel().catch(() => {}));
  let text = '';
  return async () => {
    for (;;) {
      const match = /^(?:id: (.*)\n)?(?:event: (.*)\n)?data: (.*)\n\n/m.exec(text);
      if (match) {
        text = text.slice(match.index + match[0].length);
        const data = JSON.parse(match[3] as string);
        expectValid(match[2] ? SCHEMAS.Error : SCHEMAS.Record, data);
        return { id: match[1], event: match[2], ...data };
      }
      const { done, value } = await reader.read();
      if (done) return undefined;
      text += value;
    }
  };
}
