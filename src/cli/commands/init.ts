import type { Argv } from 'yargs';
import { type CommonOptions, example } from '../options.ts';
import { note, say, sayJson } from '../output.ts';

/** Defines the command `odradek init [FILE]`. */
export function initCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command(
    'init [file]',
    'Create an application and its test in this directory',
    (command: Argv<CommonOptions>) =>
      command
        .positional('file', { type: 'string', default: 'app.ts', describe: 'File for the declaration' })
        .example(example('$0 init src/jobs.ts', 'Add an application to an existing project')),
    async ({ file, json }) => {
      const { initApp } = await import('../app/init.ts');
      const { written, next, warnings } = initApp(process.cwd(), file);
      for (const warning of warnings) note(warning);
      if (json) sayJson({ written, next });
      else say([`Wrote ${written.join(', ')}. Continue with:`, ...next].join('\n  '));
    },
  );
}
