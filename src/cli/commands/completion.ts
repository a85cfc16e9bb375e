import { command } from '../command.ts';
import { SCRIPTS, SHELLS } from '../completion/scripts.ts';

export const completionCommand = command(
  'completion <shell>',
  'Print a shell completion script for commands, topics and groups',
  {
    parameters: { shell: { choices: SHELLS, demandOption: true, describe: 'Shell name' } },
    examples: {
      'Add this line to ~/.bashrc (for zsh, use "completion zsh" in ~/.zshrc)':
        'source <($0 completion bash)',
      'Add this line to ~/.config/fish/config.fish': '$0 completion fish | source',
    },
    run: ({ shell }) => {
      process.stdout.write(SCRIPTS[shell]);
    },
  },
);
