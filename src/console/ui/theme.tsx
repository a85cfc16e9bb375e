import { effect, signal } from '@preact/signals';
import { Icon } from './icons.tsx';

const KEY = 'odradek-theme';
const systemTheme = () => (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light');

/** The theme that the user selected, or undefined to follow the system setting. */
const chosen = signal(localStorage.getItem(KEY) ?? undefined);

effect(() => {
  if (chosen.value) document.documentElement.dataset.theme = chosen.value;
});

export function ThemeButton() {
  const other = (chosen.value ?? systemTheme()) === 'dark' ? 'light' : 'dark';
  const change = () => {
    localStorage.setItem(KEY, other);
    chosen.value = other;
  };
  return (
    <button
      type="button"
      class="quiet"
      onClick={change}
      aria-label={`Use the ${other} theme`}
      title={`Use the ${other} theme`}
    >
      <Icon name={other === 'dark' ? 'moon' : 'sun'} />
    </button>
  );
}
