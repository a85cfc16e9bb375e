interface ConfigCommon {
  readonly name: string;
  readonly default: string;
  readonly doc: string;
  /** The name of the Kafka broker config that sets the default for this topic config. */
  readonly brokerConfig?: string;
  /** The feature level that is required to set the config to anything but its default. */
  readonly featureLevel?: number;
}

/** The valid values of a config. `type` determines how the string is parsed. */
type ConfigValues =
  | { readonly type: 'long' | 'int' | 'double'; readonly min: number; readonly max: number | bigint }
  /** A config whose value must be one of `values`. */
  | { readonly type: 'enum' | 'boolean' | 'int'; readonly values: readonly string[] }
  /** A config whose value is any text of at most `lengthMax` characters. */
  | { readonly type: 'string'; readonly lengthMax: number }
  /**
   * A config whose value is a comma-separated list. `form` describes a valid item in error messages and docs.
   */
  | { readonly type: 'list'; readonly item: RegExp; readonly form: string };

/** The definition of a topic config: its name, default, description, type and valid values. */
export type TopicConfigDefinition = ConfigCommon & ConfigValues;

/** A topic config definition without the `name` field, for tables that are keyed by config name. */
export type TopicConfigRow = Omit<ConfigCommon, 'name'> & ConfigValues;

/** Java's `Long.MAX_VALUE`. Kafka's users write it for "no limit". */
export const LONG_MAX = 2n ** 63n - 1n;
export const INT_MAX = 2 ** 31 - 1;
export const BOOLEANS = ['true', 'false'] as const;

/** Splits a list value such as `compact,delete`. An empty string is an empty list. */
export function itemsOf(list: string): string[] {
  return list
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');
}
