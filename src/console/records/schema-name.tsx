import { useEffect, useState } from 'preact/hooks';
import type { SchemaVersion } from '../../schema/registry-client.ts';
import type { Decoded } from '../../schema/typed.ts';
import type { SchemaId } from '../../schema/wire-format.ts';
import { linkTo } from '../route.ts';
import { LANGUAGES, schemas } from '../schemas/schemas.ts';

interface Props {
  readonly schema: Decoded;
  /** The subject of the topic, which is preferred if several have the schema. */
  readonly hint: string;
}

/** The language, type and id of a record's schema, and a link to its subject. */
export function SchemaName({ schema: { schemaId, schemaType, type }, hint }: Props) {
  const [found, setFound] = useState<Partial<SchemaVersion>>({});
  useEffect(() => {
    // The id names the schema even if the registry does not say more.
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

/** Only a lookup by number names a subject, so a guid is first looked up in the subject of the topic. */
async function versionOf(id: SchemaId, hint: string): Promise<Partial<SchemaVersion>> {
  const registry = await schemas();
  const number = typeof id === 'number' ? id : await registry.idOf(hint, await registry.schema(id));
  return registry.schema(number, undefined, hint);
}
