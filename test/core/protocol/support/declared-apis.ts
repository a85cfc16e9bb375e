import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { AnyApi } from '../../../../src/core/protocol/api.ts';

const directory = join(import.meta.dirname, '../../../../src/core/protocol/messages');
const files: readonly object[] = await Promise.all(
  readdirSync(directory).map((file) => import(join(directory, file))),
);
const isApi = (value: unknown): value is AnyApi =>
  typeof value === 'object' && value !== null && 'msgpack' in value;

/** Every API that a file of `src/core/protocol/messages/` declares, by key. */
export const declaredApis: ReadonlyMap<number, AnyApi> = new Map(
  files
    .flatMap((file) => Object.values(file).filter(isApi))
    .sort((left, right) => left.key - right.key)
    .map((api) => [api.key, api]),
);
