/** How nodes report the settings that must agree, and how DescribeConfigs shows their differences and wrong clocks. */

import { array, string, struct } from '../schema.ts';

/** A list has one text for each item, another value has one text, and a key without a value has none. */
export type SettingValue = readonly string[];

export type ReportedSettings = readonly { readonly name: string; readonly value: SettingValue }[];

export const reportedSettings = () => array(struct({ name: string(), value: array(string()) }));

export const isSameValue = (a: SettingValue, b: SettingValue): boolean =>
  a.length === b.length && a.every((item, at) => item === b[at]);

export const areSameSettings = (a: ReportedSettings, b: ReportedSettings | undefined): boolean =>
  a.length === b?.length &&
  a.every(({ name, value }, at) => name === b[at]?.name && isSameValue(value, b[at].value));

/** A difference as it is logged and described. */
export interface ShownDifference {
  readonly setting: string;
  readonly values: readonly { readonly value: string; readonly nodeIds: readonly number[] }[];
}

/**
 * The prefix of a read-only broker config for each setting on which nodes differ. The rest of its name is the config
 * key, and its value is a JSON array of `{ value, nodeIds }`.
 */
export const DIFFERING_SETTING = 'differing.setting.';

/** A read-only broker config with the milliseconds by which the broker's clock is ahead. Absent if the clock is right. */
export const CLOCK_SKEW = 'clock.skew.ms';

/** A read-only broker config that is false while no majority confirms the broker's time, and absent otherwise. */
export const CLOCK_AGREED = 'clock.agreed';
