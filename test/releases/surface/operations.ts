/** Describes what operators and scripts depend on: config keys, commands, metrics and routes. */

import * as z from 'zod';
import { commandHelp } from '../../../docs/generate/command-help.ts';
import { kinds } from '../../../src/connectors/sinks/kinds.ts';
import { SINK_METRICS } from '../../../src/connectors/sinks/metrics.ts';
import { commonKeys, type KindKeys } from '../../../src/connectors/sinks/settings.ts';
import { SOURCE_METRICS } from '../../../src/connectors/sources/metrics.ts';
import { outboxKeys, sourceKeys, tableKeys } from '../../../src/connectors/sources/settings.ts';
import { BROKER_CONFIGS } from '../../../src/core/cluster/metadata/broker-configs.ts';
import { GROUP_CONFIGS } from '../../../src/core/cluster/metadata/group-config.ts';
import { TOPIC_CONFIGS } from '../../../src/core/cluster/metadata/topic-config.ts';
import type { Metric } from '../../../src/core/platform/ports.ts';
import { configSchema } from '../../../src/core/server/config/config.ts';
import { OPERATIONS } from '../../../src/http/operations.ts';
import { MIRROR_METRICS } from '../../../src/mirrors/runner/metrics.ts';
import { mirrorKeys } from '../../../src/mirrors/runner/settings.ts';
import { allMetrics } from '../../../src/node/metrics.ts';

/** Each valid value has its own line, so that a new one is an addition. */
const choiceLines = (subject: string, choices: readonly unknown[] = []): string[] =>
  choices.map((choice) => `${subject} |${choice}`);

function schemaLines(subject: string, { properties = {}, required }: z.core.JSONSchema.JSONSchema): string[] {
  return Object.entries(properties).flatMap(([name, schema]) => {
    if (typeof schema === 'boolean') return [];
    const { type = 'any', minimum, maximum, default: fallback, additionalProperties: named } = schema;
    const path = `${subject} ${name}`;
    const description = [
      `${required?.includes(name) ? 'required' : 'optional'} ${type}`,
      ...(minimum === undefined && maximum === undefined ? [] : [`${minimum ?? ''} to ${maximum ?? ''}`]),
      ...(fallback === undefined || schema.properties ? [] : [`default ${JSON.stringify(fallback)}`]),
    ];
    return [
      `${path}: ${description.join(', ')}`,
      ...choiceLines(path, schema.enum),
      ...schemaLines(path, schema),
      ...(typeof named === 'object' ? schemaLines(`${path} NAME`, named) : []),
    ];
  });
}

export async function configLines(): Promise<string[]> {
  const files: Record<string, KindKeys> = {
    node: configSchema.shape,
    source: sourceKeys,
    'source-table': tableKeys,
    'source-outbox': outboxKeys,
    mirror: mirrorKeys,
    sink: commonKeys,
  };
  for (const [name, load] of Object.entries(kinds)) files[`sink-${name}`] = (await load()).keys;
  const stored = Object.entries({ topic: TOPIC_CONFIGS, group: GROUP_CONFIGS }).flatMap(([kind, configs]) =>
    [...configs.values()].flatMap((config) => {
      const subject = `config ${kind} ${config.name}`;
      const range = 'min' in config ? `${config.min} to ${config.max}, ` : '';
      return [
        `${subject}: ${range}default "${config.default}"`,
        ...choiceLines(subject, 'values' in config ? config.values : []),
      ];
    }),
  );
  return [
    ...Object.entries(files).flatMap(([name, keys]) =>
      schemaLines(`config ${name}`, z.toJSONSchema(z.object(keys), { io: 'input', unrepresentable: 'any' })),
    ),
    ...stored,
    ...Array.from(BROKER_CONFIGS, ([name, { only = 'one or all' }]) => `config broker ${name}: for ${only}`),
  ];
}

/** Reads the help texts, in which yargs prints the type and the default of an argument in brackets. */
export async function commandLines(): Promise<string[]> {
  let command = '';
  const unwrapped = (await commandHelp()).replace(/\n {7,}/g, ' ');
  return unwrapped.split('\n').flatMap((line) => {
    const [, indent, usage, rest = ''] =
      /^( {2})?((?:odradek|cluster)(?: [a-z][a-z-]*)*)((?: [<[][\w.|-]+[>\]])*)/.exec(line) ?? [];
    if (usage && !indent) command = `command ${usage}`;
    if (usage && (!indent || usage.startsWith('cluster')))
      return `command ${usage}: ${rest.trim() || 'no arguments'}`;
    const [, short, name] = /^ {2}(?:(-\w), | {4})?([\w-]+) {2}/.exec(line) ?? [];
    const tags =
      /(?: +\[(?:string|number|boolean|array|required|choices:|default:|deprecated).*\])$/.exec(line)?.[0] ??
      '';
    if (!name || !(name.startsWith('-') || tags)) return [];
    const subject = `${command} ${name.startsWith('-') ? name : `<${name}>`}`;
    const choices = /\[choices: (.*?)\]/.exec(tags);
    const others = tags
      .replace(choices?.[0] ?? '', '')
      .replace('[required]', '')
      .replace(/ +/g, ' ')
      .trim();
    return [
      `${subject}: ${tags.includes('[required]') ? 'required' : 'optional'} ${others}`.trim(),
      ...(/\(default: .*?\)/.exec(line)?.map((text) => `${subject} described: ${text}`) ?? []),
      ...choiceLines(subject, choices?.[1]?.replaceAll('"', '').split(/, */)),
      ...(short ? [`${command} ${short}: short for ${name}`] : []),
    ];
  });
}

export function metricLines(): string[] {
  const connectors = [SOURCE_METRICS, SINK_METRICS, MIRROR_METRICS].flatMap<Metric>(Object.values);
  return [...allMetrics(), ...connectors].map(
    ({ name, type, labels = [] }) => `metric ${name}: ${type} {${labels.toSorted().join(', ')}}`,
  );
}

export const routeLines = (): string[] =>
  OPERATIONS.flatMap(({ method, path, access, status = 200, query = [], request = {}, response }) => [
    `route ${method} ${path}: status ${status}, access ${access}`,
    ...query.map((name) => `route ${method} ${path} ?${name}`),
    ...Object.keys(request).map((type) => `route ${method} ${path} accepts ${type}`),
    ...Object.keys(response).map((type) => `route ${method} ${path} returns ${type}`),
  ]);
