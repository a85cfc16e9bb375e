import { useEffect, useState } from 'preact/hooks';
import type { SchemaVersion } from '../../schemas/serdes/registry-client.ts';
import type { Decoded } from '../../schemas/serdes/typed.ts';
import type { SchemaId } from '../../schemas/serdes/wire-format.ts';
import { linkTo } from '../route.ts';
import { LANGUAGES, schemas } from '../schemas/schemas.ts';

interface Props {
  readonly schema: Decoded;
  /** The topic's subject, which is preferred if the schema is registered under several subjects. */
  readonly hint: string;
}

/** Shows the type, name and id of a record's schema, with a link to its subject. */
export function SchemaName({ schema: { schemaId, schemaType, type }, hint }: Props) {
  const [found, setFound] = useState<Partial<SchemaVersion>>({});
  useEffect(() => {
    // If the lookup fails, the schema id is shown without a link.
    versionOf(schemaId, hint).then(setFound, () => {});
  }, [schemaId]);
  const { subject, version } = found;
  return (
    <small>
      {LANGUAGES[schemaType]} {type.kind === 'record' && type.name} · schema {schemaId}
      {subject && (
        <>
          {' · '}
          <a href={linkTo(['schemas', subject], { version })}>
            {subject}
            {version !== undefined && ` version ${version}`}
          </a>
        </>
      )}
    </small>
  );
}

/**
 * Finds a schema's subject and version. The registry lookup requires a numeric schema id, so a schema
 * identified by a GUID is first looked up under the topic's subject (`hint`) to get that id.
 */
async function versionOf(id: SchemaId, hint: string): Promise<Partial<SchemaVersion>> {
  const registry = await schemas();
  const number = typeof id === 'number' ? id : await registry.idOf(hint, await registry.schema(id));
  return registry.schema(number, undefined, hint);
}
