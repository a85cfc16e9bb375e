import type { Argv } from 'yargs';
import { SCRIPTS, SHELLS } from '../completion/scripts.ts';
import { example } from '../options.ts';

/** Defines the command `odradek completion SHELL`. */
export function completionCommand<T>(cli: Argv<T>): Argv<T> {
  return cli.command(
    'completion <shell>',
    'Print a shell completion script for commands, topics and groups',
    (command) =>
      command
        .positional('shell', { choices: SHELLS, demandOption: true, describe: 'Shell name' })
        .example(
          example(
            'source <($0 completion bash)',
            'Add this line to ~/.bashrc (for zsh, use "completion zsh" in ~/.zshrc)',
          ),
        )
        .example(example('$0 completion fish | source', 'Add this line to ~/.config/fish/config.fish')),
    ({ shell }) => {
      process.stdout.write(SCRIPTS[shell]);
    },
  );
}
