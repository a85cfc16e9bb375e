/** Response bodies that describe a schema. */

import type { HttpCall } from '../transport/http-router.ts';
import type { RegisteredSchema } from './schema.ts';

type Asked = Pick<HttpCall, 'headers'>;

/** The response to `GET /schemas/ids/{id}`. */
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

/** The response that describes one version of a subject. */
export const versionTold = (registered: RegisteredSchema, asked: Asked) => {
  const { subject, version, id } = registered;
  return { subject, version, id, ...schemaTold(registered, asked) };
};

/** The response to a lookup by id with a subject hint. Clients resolve references in the context of its `subject`. */
export const hintedSchemaTold = (registered: RegisteredSchema, asked: Asked) => {
  const { subject, version } = registered;
  return { ...(knowsGuids(asked) && { subject, version }), ...schemaTold(registered, asked) };
};

/** The response to a registration. */
export const registrationTold = (registered: RegisteredSchema, asked: Asked) =>
  knowsGuids(asked) ? versionTold(registered, asked) : { id: registered.id };

/**
 * Older clients fail on unknown fields such as `guid`. Newer clients send this header to declare that they
 * ignore them.
 */
const knowsGuids = ({ headers }: Asked): boolean => headers['confluent-accept-unknown-properties'] === 'true';
