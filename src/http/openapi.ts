/** Builds the OpenAPI 3.1 document that nodes serve at `/v1/openapi.json`. */

import { TOKEN_COOKIE, TOKEN_PARAMETER } from './authentication.ts';
import { JSON_TYPE } from './body.ts';
import { PARAMETERS, ref, SCHEMAS } from './openapi-components.ts';
import { isRestProxyPath, OPERATIONS, type Operation } from './operations.ts';

const header = (name: string, description: string) => ({
  name,
  in: 'header',
  description,
  schema: { type: 'string' },
});

const contentOf = (schemas: Operation['response']) =>
  Object.fromEntries(Object.entries(schemas).map(([type, schema]) => [type, { schema }]));

export function openApiDocument(): object {
  const paths: Record<string, object> = {};
  for (const operation of OPERATIONS)
    paths[operation.path] = {
      ...paths[operation.path],
      [operation.method.toLowerCase()]: describe(operation),
    };
  return {
    openapi: '3.1.0',
    info: {
      title: 'Odradek HTTP API',
      version: '1',
      description: 'Produces and reads records, and adds jobs to queues. Every node serves every request.',
    },
    servers: [{ url: '/' }],
    paths,
    components: {
      schemas: SCHEMAS,
      securitySchemes: {
        basic: { type: 'http', scheme: 'basic' },
        bearer: { type: 'http', scheme: 'bearer', bearerFormat: 'JWT' },
        certificate: { type: 'mutualTLS' },
        cookie: { type: 'apiKey', in: 'cookie', name: TOKEN_COOKIE },
        query: { type: 'apiKey', in: 'query', name: TOKEN_PARAMETER },
      },
    },
  };
}

function describe({
  id,
  method,
  path,
  summary,
  query = [],
  request,
  status = 200,
  response,
}: Operation): object {
  const schemes = ['basic', 'bearer', 'certificate', ...(method === 'GET' ? ['cookie', 'query'] : [])];
  if (query.includes('credentials')) schemes.push('query');
  return {
    operationId: id,
    summary,
    security: [{}, ...schemes.map((name) => ({ [name]: [] }))],
    parameters: [
      ...Array.from(path.matchAll(/\{(\w+)\}/g), ([, name]) => ({
        name,
        in: 'path',
        required: true,
        schema: { type: 'string' },
      })),
      ...query.map((name) => {
        const { description, ...schema } = PARAMETERS[name];
        return { name, in: 'query', description, schema };
      }),
      ...(request
        ? [
            header('Idempotency-Key', 'A retry with the same key returns the original offsets.'),
            header('traceparent', 'W3C Trace Context, which is copied to the headers of the records.'),
            header('tracestate', 'Copied together with `traceparent`.'),
          ]
        : []),
      ...(query.includes('cursor') ? [header('Last-Event-ID', 'Overrides the parameter `cursor`.')] : []),
    ],
    ...(request && { requestBody: { required: true, content: contentOf(request) } }),
    responses: {
      [status]: { description: 'The result.', content: contentOf(response) },
      default: {
        description: 'An error. The statuses 408, 429 and 503 are transient.',
        content: contentOf({ [JSON_TYPE]: ref(isRestProxyPath(path) ? 'RestProxyError' : 'Failure') }),
      },
    },
  };
}
