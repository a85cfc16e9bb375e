import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import type { RegisteredSchema } from './schema.ts';

/**
 * An error with a Confluent Schema Registry error code. The first three digits of the code are the HTTP
 * status.
 */
export class RegistryError extends Error {
  override readonly name = 'RegistryError';
  readonly errorCode: number;
  readonly status: number;

  constructor(errorCode: number, message: string, status = Number(String(errorCode).slice(0, 3))) {
    super(message);
    this.errorCode = errorCode;
    this.status = status;
  }
}
registerTwin('RegistryError', RegistryError);

/** Confluent's error code for a schema that is too large for a record of `_schemas`. */
export const TOO_LARGE = 42209;

export const registryErrors = {
  subjectNotFound: (subject: string) => new RegistryError(40401, `Subject '${subject}' not found.`),
  versionNotFound: (version: string | number) => new RegistryError(40402, `Version ${version} not found.`),
  schemaNotFound: (id?: string | number) =>
    new RegistryError(40403, id === undefined ? 'Schema not found' : `Schema ${id} not found`),
  subjectSoftDeleted: (subject: string) =>
    new RegistryError(
      40404,
      `Subject '${subject}' was soft deleted. Set permanent=true to delete permanently`,
    ),
  subjectNotSoftDeleted: (subject: string) =>
    new RegistryError(40405, `Subject '${subject}' was not deleted first before being permanently deleted`),
  versionSoftDeleted: (subject: string, version: number) =>
    new RegistryError(
      40406,
      `Subject '${subject}' Version ${version} was soft deleted. Set permanent=true to delete permanently`,
    ),
  versionNotSoftDeleted: (subject: string, version: number) =>
    new RegistryError(
      40407,
      `Subject '${subject}' Version ${version} was not deleted first before being permanently deleted`,
    ),
  noCompatibilitySet: (subject: string) =>
    new RegistryError(40408, `Subject '${subject}' does not have subject-level compatibility configured`),
  noModeSet: (subject: string) =>
    new RegistryError(40409, `Subject '${subject}' does not have subject-level mode configured`),
  incompatible: (subject: string, incompatibilities: readonly string[]) =>
    new RegistryError(
      409,
      `Schema being registered is incompatible with an earlier schema for subject "${subject}", details: [${incompatibilities.join('; ')}]`,
    ),
  invalidSchema: (message: string) => new RegistryError(42201, `Invalid schema: ${message}`),
  invalidVersion: (version: string) =>
    new RegistryError(
      42202,
      `The specified version '${version}' is not a valid version id. Allowed values are between [1, 2^31-1] and the string "latest"`,
    ),
  invalidLevel: (levels: readonly string[]) =>
    new RegistryError(42203, `Invalid compatibility level. Valid values are ${levels.join(', ')}`),
  invalidMode: (modes: readonly string[]) =>
    new RegistryError(42204, `Invalid mode. Valid values are ${modes.join(', ')}`),
  tooLarge: (reason: string) =>
    new RegistryError(
      TOO_LARGE,
      `Too large for one record of the topic _schemas (max.message.bytes): ${reason}`,
    ),
  notPermitted: (message: string) => new RegistryError(42205, message),
  invalidSubject: (subject: string) =>
    new RegistryError(
      42208,
      `The specified subject '${subject}' is not valid: it names a context, or a reserved one`,
    ),
  invalidRuleSet: (message: string) => new RegistryError(42210, `Invalid rule set: ${message}`),
  invalidConfig: (message: string) => new RegistryError(422, `Invalid config: ${message}`),
  referenced: (target: RegisteredSchema, referrer: RegisteredSchema) =>
    new RegistryError(
      42206,
      `One or more references exist to the schema of '${target.subject}' version ${target.version}, such as from ${referrer.isDeleted ? 'the soft-deleted ' : ''}'${referrer.subject}' version ${referrer.version}`,
    ),
};
