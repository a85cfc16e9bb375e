import { command } from '../command.ts';
import { note, say, sayJson } from '../output.ts';

export const initCommand = command('init [file]', 'Create an application and its test in this directory', {
  parameters: { file: { type: 'string', default: 'app.ts', describe: 'File for the declaration' } },
  examples: { 'Add an application to an existing project': '$0 init src/jobs.ts' },
  run: async ({ file, json }) => {
    const { initApp } = await import('../app/init.ts');
    const { written, next, warnings } = initApp(process.cwd(), file);
    for (const warning of warnings) note(warning);
    if (json) sayJson({ written, next });
    else say([`Wrote ${written.join(', ')}. Continue with:`, ...next].join('\n  '));
  },
});
