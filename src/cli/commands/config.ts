import { command, commandGroup } from '../command.ts';
import { type ConfigArguments, configOptions, loadConfig } from '../node-config.ts';
import type { CommonOptions } from '../options.ts';
import { say, sayJson, table } from '../output.ts';

/**
 * Defines `odradek config show|check`. Both commands merge the config file, the environment and `--set`
 * exactly as `odradek start` does.
 */
export const configCommand = commandGroup('config', "Show or check a node's configuration", [
  command('show', 'Show every key with its value and source', {
    parameters: configOptions,
    run: show,
  }),
  command('check', 'Validate the configuration; the exit status is 0 if valid, 2 if not', {
    parameters: configOptions,
    run: check,
  }),
]);

async function show(args: ConfigArguments & CommonOptions): Promise<void> {
  const [{ config, origins }, { configKeys }, { writtenConfig }] = await Promise.all([
    loadConfig(args),
    import('../../core/server/config/config-keys.ts'),
    import('../../core/server/config/written-config.ts'),
  ]);
  const written = new Map(writtenConfig(config));
  // Skip placeholder config keys, in which `NAME` stands for a section name chosen by the user. The sections
  // that are actually configured are listed from `written`, under their real names.
  const names = [...configKeys().keys()].filter((name) => !name.includes('.NAME.'));
  const rows = Array.from(new Set([...names, ...written.keys()]), (name) => ({
    name,
    value: written.get(name) ?? null,
    source: origins.get(name) ?? 'default',
  }));
  if (args.json) sayJson(rows);
  else
    say(
      table(
        ['key', 'value', 'from'],
        rows.map(({ name, value, source }) => [name, value, source]),
      ),
    );
}

async function check(args: ConfigArguments & CommonOptions): Promise<void> {
  const [{ config, warnings: placeholders }, { plaintextCredentialListeners }] = await Promise.all([
    loadConfig(args),
    import('../../core/server/config/security-settings.ts'),
  ]);
  const plaintext = plaintextCredentialListeners(config).map(
    (name) => `the listener ${name} accepts passwords and tokens without TLS (allowPlaintextCredentials)`,
  );
  const warnings = [...placeholders, ...plaintext];
  if (args.json)
    return sayJson({ valid: true, nodeId: config.nodeId, ...(warnings.length > 0 && { warnings }) });
  say(`The configuration of node ${config.nodeId} is valid.`);
  for (const warning of warnings) say(`Warning: ${warning}.`);
}
