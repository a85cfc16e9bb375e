import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { AnyApi } from '../../../../src/core/protocol/api.ts';

const src = join(import.meta.dirname, '../../../../src');
const paths = readdirSync(src)
  .map((owner) => join(src, owner, 'protocol/messages'))
  .filter((directory) => existsSync(directory))
  .flatMap((directory) => readdirSync(directory).map((file) => join(directory, file)));
const files: readonly object[] = await Promise.all(paths.map((path) => import(path)));
const isApi = (value: unknown): value is AnyApi =>
  typeof value === 'object' && value !== null && 'msgpack' in value;

/** Every API that the core or a feature declares in its `protocol/messages/`, by key. */
export const declaredApis: ReadonlyMap<number, AnyApi> = new Map(
  files
    .flatMap((file) => Object.values(file).filter(isApi))
    .sort((left, right) => left.key - right.key)
    .map((api) => [api.key, api]),
);
