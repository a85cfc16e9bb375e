interface Props {
  readonly label: string;
  readonly tabs: readonly { readonly name: string; readonly title: string }[];
  readonly chosen: string;
  readonly linkOf: (name: string) => string;
}

/** Tabs are links, so each has its own URL and the back button works. */
export function Tabs({ label, tabs, chosen, linkOf }: Props) {
  return (
    <nav class="tabs" aria-label={label}>
      {tabs.map(({ name, title }) => (
        <a key={name} href={linkOf(name)} {...(name === chosen && { 'aria-current': 'page' })}>
          {title}
        </a>
      ))}
    </nav>
  );
}
