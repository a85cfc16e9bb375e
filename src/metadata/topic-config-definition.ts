interface ConfigCommon {
  readonly name: string;
  readonly default: string;
  readonly doc: string;
  /** Kafka's name of the broker config that sets the default of all topics. */
  readonly brokerConfig?: string;
}

/** The valid values of a config. `type` determines how the string is parsed. */
type ConfigValues =
  | { readonly type: 'long' | 'int' | 'double'; readonly min: number; readonly max: number | bigint }
  /** One of a fixed set of values. */
  | { readonly type: 'enum' | 'boolean' | 'int'; readonly values: readonly string[] }
  /** A comma-separated list. `form` describes an item in messages and docs. */
  | { readonly type: 'list'; readonly item: RegExp; readonly form: string };

/** One topic config. */
export type TopicConfigDefinition = ConfigCommon & ConfigValues;

/** A definition without its name, which is its key in a table. */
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
