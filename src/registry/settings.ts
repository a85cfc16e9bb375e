/** Config and mode: of a subject, of a context, or of all. Pure. */

import { DEFAULT_LEVEL, isLevel, LEVELS } from './compatibility.ts';
import { refusals } from './errors.ts';
import { settingsRecord } from './records.ts';
import type { Decision } from './registering.ts';
import type { RegistryState, SubjectConfig } from './state.ts';

const MODES: readonly string[] = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT', 'FORWARD'];

/** `compatibility` in what is set is `compatibilityLevel` in what is told. */
type SentConfig = Readonly<Record<string, unknown>>;

export function setConfig(subject: string | null, sent: SentConfig): Decision<SentConfig> {
  const { compatibility, ...others } = sent;
  if (typeof (compatibility ?? '') !== 'string') throw refusals.invalidLevel(LEVELS);
  const level = typeof compatibility === 'string' ? compatibility.toUpperCase() : undefined;
  if (level !== undefined && !isLevel(level)) throw refusals.invalidLevel(LEVELS);
  const config = { ...(level === undefined ? {} : { compatibilityLevel: level }), ...others };
  return {
    answer: level === undefined ? others : { compatibility: level, ...others },
    change: settingsRecord('CONFIG', subject, config),
  };
}

/** Returns the config that was set for a subject; with `defaultToGlobal`, the one that holds for it. */
export function configFor(
  state: RegistryState,
  subject: string | null,
  defaultToGlobal: boolean,
): SubjectConfig {
  const own = state.configSetFor(subject);
  if (subject !== null && !own && !defaultToGlobal) throw refusals.noCompatibilitySet(subject);
  return { compatibilityLevel: DEFAULT_LEVEL, ...(subject === null ? own : state.config(subject)) };
}

export function deleteConfig(state: RegistryState, subject: string | null): Decision<SubjectConfig> {
  const before = configFor(state, subject, false);
  return { answer: before, change: settingsRecord('CONFIG', subject, null) };
}

export function setMode(
  state: RegistryState,
  subject: string | null,
  sent: unknown,
  isForced: boolean,
): Decision<{ mode: string }> {
  const mode = typeof sent === 'string' ? sent.toUpperCase() : '';
  if (!MODES.includes(mode)) throw refusals.invalidMode(MODES);
  const isTaken = subject === null ? state.subjects().length > 0 : state.versions(subject).length > 0;
  if (mode === 'IMPORT' && isTaken && !isForced)
    throw refusals.notPermitted('Cannot import since found existing subjects');
  return { answer: { mode }, change: settingsRecord('MODE', subject, { mode }) };
}

export function modeFor(
  state: RegistryState,
  subject: string | null,
  defaultToGlobal: boolean,
): { mode: string } {
  if (subject !== null && state.modeSetFor(subject) === undefined && !defaultToGlobal)
    throw refusals.noModeSet(subject);
  return { mode: state.mode(subject ?? '') };
}

export function deleteMode(state: RegistryState, subject: string | null): Decision<{ mode: string }> {
  return { answer: modeFor(state, subject, false), change: settingsRecord('MODE', subject, null) };
}
