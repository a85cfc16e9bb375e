/** Response bodies that describe a schema. */

import type { HttpCall } from '../../transport/http/http-router.ts';
import type { RegisteredSchema } from './schema.ts';

type RequestHeaders = Pick<HttpCall, 'headers'>;

/** The response to `GET /schemas/ids/{id}`. */
export const schemaResponse = (
  { type, text, references, metadata, ruleSet, guid }: RegisteredSchema,
  request: RequestHeaders,
) => ({
  ...(acceptsUnknownFields(request) ? { guid } : {}),
  ...(type === 'AVRO' ? {} : { schemaType: type }),
  schema: text,
  ...(references.length === 0 ? {} : { references }),
  ...(metadata === undefined ? {} : { metadata }),
  ...(ruleSet === undefined ? {} : { ruleSet }),
});

/** The response that describes one version of a subject. */
export const versionResponse = (registered: RegisteredSchema, request: RequestHeaders) => {
  const { subject, version, id } = registered;
  return { subject, version, id, ...schemaResponse(registered, request) };
};

/**
 * The response to `GET /schemas/ids/{id}?subject=...`. Clients use the returned `subject` to choose the
 * schema context in which they resolve references.
 */
export const hintedSchemaResponse = (registered: RegisteredSchema, request: RequestHeaders) => {
  const { subject, version } = registered;
  return {
    ...(acceptsUnknownFields(request) && { subject, version }),
    ...schemaResponse(registered, request),
  };
};

/** The response to a registration. */
export const registrationResponse = (registered: RegisteredSchema, request: RequestHeaders) =>
  acceptsUnknownFields(request) ? versionResponse(registered, request) : { id: registered.id };

/**
 * Older clients fail on unknown fields such as `guid`. Newer clients send this header to declare that they
 * ignore them.
 */
const acceptsUnknownFields = ({ headers }: RequestHeaders): boolean =>
  headers['confluent-accept-unknown-properties'] === 'true';
