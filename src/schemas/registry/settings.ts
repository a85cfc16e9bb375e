/** Reads and changes the config and mode of a subject, a context, or the whole registry (`null`). */

import { DEFAULT_LEVEL } from './compatibility.ts';
import { type SubjectConfig, storedConfig } from './config.ts';
import { registryErrors } from './errors.ts';
import { settingsRecord } from './records.ts';
import type { Decision } from './registering.ts';
import { contextOf, GLOBAL_CONTEXT, unqualified } from './schema.ts';
import type { RegistryState } from './state.ts';

const MODES: readonly string[] = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT', 'FORWARD'];

/** The config fields that a request changes. A `null` value removes the field. */
export type ConfigUpdate = Readonly<Record<string, unknown>>;

export function assertWritable(state: RegistryState, subject: string | null): void {
  if (state.mode(subject ?? '').startsWith('READONLY'))
    throw registryErrors.notPermitted(
      `${subject === null ? 'The registry' : `Subject ${subject}`} is in read-only mode`,
    );
}

/** Merges an update into the stored config. In the response, `compatibilityLevel` is named `compatibility`. */
export function setConfig(
  state: RegistryState,
  subject: string | null,
  update: ConfigUpdate,
): Decision<object> {
  assertWritable(state, subject);
  const config = storedConfig({ ...state.configSetFor(subject), ...update });
  const { compatibilityLevel, ...others } = storedConfig(update);
  const isEmpty = Object.keys(config).length === 0;
  return {
    result: { compatibility: compatibilityLevel, ...others },
    changes: [settingsRecord('CONFIG', subject, isEmpty ? null : config)],
  };
}

/**
 * Returns the subject's own config and its effective compatibility level. `defaultToGlobal` adds all
 * inherited fields.
 */
export function configFor(
  state: RegistryState,
  subject: string | null,
  defaultToGlobal: boolean,
): SubjectConfig {
  const own = state.configSetFor(subject);
  if (!isGlobal(subject) && !own && !defaultToGlobal) throw registryErrors.noCompatibilitySet(subject ?? '');
  const inherited = state.config(subject ?? '');
  const compatibilityLevel = inherited.compatibilityLevel ?? DEFAULT_LEVEL;
  return { compatibilityLevel, ...(defaultToGlobal ? inherited : own) };
}

export function deleteConfig(state: RegistryState, subject: string | null): Decision<SubjectConfig> {
  const before = configFor(state, subject, false);
  assertWritable(state, subject);
  return { result: before, changes: [settingsRecord('CONFIG', subject, null)] };
}

export function setMode(
  state: RegistryState,
  subject: string | null,
  sent: unknown,
  isForced: boolean,
): Decision<{ mode: string }> {
  const mode = typeof sent === 'string' ? sent.toUpperCase() : '';
  if (!MODES.includes(mode)) throw registryErrors.invalidMode(MODES);
  const startsImport = mode === 'IMPORT' && state.mode(subject ?? '') !== 'IMPORT';
  if (
    startsImport &&
    !isForced &&
    subjectsUnder(state, subject).some((each) => state.liveVersions(each).length > 0)
  )
    throw registryErrors.notPermitted('Cannot import since found existing subjects');
  return { result: { mode }, changes: [settingsRecord('MODE', subject, { mode })] };
}

export function modeFor(
  state: RegistryState,
  subject: string | null,
  defaultToGlobal: boolean,
): { mode: string } {
  const own = state.modeSetFor(subject);
  if (!isGlobal(subject) && own === undefined && !defaultToGlobal)
    throw registryErrors.noModeSet(subject ?? '');
  return { mode: (defaultToGlobal ? undefined : own) ?? state.mode(subject ?? '') };
}

export function deleteMode(state: RegistryState, subject: string | null): Decision<{ mode: string }> {
  return { result: modeFor(state, subject, false), changes: [settingsRecord('MODE', subject, null)] };
}

const isGlobal = (scope: string | null): boolean => scope === null || scope === `:${GLOBAL_CONTEXT}:`;

function subjectsUnder(state: RegistryState, scope: string | null): string[] {
  if (scope === null || isGlobal(scope)) return state.subjects();
  if (unqualified(scope) !== '') return [scope];
  return state.subjects().filter((subject) => contextOf(subject) === contextOf(scope));
}
