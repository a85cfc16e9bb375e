/** Schemas as clients are told of them. */

import type { HttpCall } from '../transport/http-router.ts';
import type { RegisteredSchema } from './schema.ts';

type Asked = Pick<HttpCall, 'headers'>;

/** The schema itself, as `GET /schemas/ids/{id}` tells it. */
export const schemaTold = (
  { type, text, references, metadata, ruleSet, guid }: RegisteredSchema,
  asked: Asked,
) => ({
  ...(knowsGuids(asked) ? { guid } : {}),
  ...(type === 'AVRO' ? {} : { schemaType: type }),
  schema: text,
  ...(references.length === 0 ? {} : { references }),
  ...(metadata === undefined ? {} : { metadata }),
  ...(ruleSet === undefined ? {} : { ruleSet }),
});

/** A version of a subject. */
export const versionTold = (registered: RegisteredSchema, asked: Asked) => {
  const { subject, version, id } = registered;
  return { subject, version, id, ...schemaTold(registered, asked) };
};

/** The response to a lookup by id with a subject hint. Clients resolve references in the context of its `subject`. */
export const hintedSchemaTold = (registered: RegisteredSchema, asked: Asked) => {
  const { subject, version } = registered;
  return { ...(knowsGuids(asked) && { subject, version }), ...schemaTold(registered, asked) };
};

/** The answer to who registers a schema. */
export const registrationTold = (registered: RegisteredSchema, asked: Asked) =>
  knowsGuids(asked) ? versionTold(registered, asked) : { id: registered.id };

/** Older clients fail on fields that they do not know. Newer ones say that they skip them. */
const knowsGuids = ({ headers }: Asked): boolean => headers['confluent-accept-unknown-properties'] === 'true';
