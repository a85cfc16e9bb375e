/** Icons on a grid of 20 by 20, drawn with the colour of the text around them. */

const PATHS = {
  spool: 'M10 1.5l2.4 6.1 6.1 2.4-6.1 2.4-2.4 6.1-2.4-6.1-6.1-2.4 6.1-2.4z',
  cluster:
    'M10 3v5m0 0L4.5 14M10 8l5.5 6M10 5a2 2 0 100-4 2 2 0 000 4zM4 18a2 2 0 100-4 2 2 0 000 4zM16 18a2 2 0 100-4 2 2 0 000 4z',
  applications: 'M2 8h4v4H2zM14 3h4v4h-4zM14 13h4v4h-4zM6 10h4m4-5h-4v10h4',
  topics: 'M3 5h14M3 10h14M3 15h9',
  groups:
    'M7 9a3 3 0 100-6 3 3 0 000 6zM1.5 17c.4-3.4 2.5-5 5.5-5s5.1 1.6 5.5 5M13 3.3a3 3 0 010 5.4M15 12.4c2 .6 3.2 2.1 3.5 4.6',
  queues: 'M3 5v10M7 5v10M11 10h7m0 0l-3-3m3 3l-3 3',
  schemas:
    'M7 3c-2.5 0-2 3-2 4.5S4 10 3 10c1 0 2 1 2 2.5S4.5 17 7 17M13 3c2.5 0 2 3 2 4.5s1 2.5 2 2.5c-1 0-2 1-2 2.5s.5 4.5-2 4.5',
  connectors: 'M7 2v4m6-4v4M4 6h12v3A6 6 0 014 9zm6 9v3',
  access: 'M12.5 11.5a4.5 4.5 0 10-4-4L2 14v4h4v-2.5h2.5V13l1.2-1.2M13.5 6.5h.01',
  transactions: 'M3 7h13m0 0l-3.5-3.5M16 7l-3.5 3.5M17 13H4m0 0l3.5-3.5M4 13l3.5 3.5',
  moves: 'M3 3h5v5H3zM12 12h5v5h-5zM12 5.5h2.5V9M8 14.5H5.5V11',
  quotas: 'M4 16a8 8 0 1112 0M10 11l3.5-4.5',
  columns: 'M3 4h14v12H3zM7.7 4v12M12.3 4v12',
  reset: 'M4 3v4h4M4.2 7a6.5 6.5 0 11-.5 4.5',
  sun: 'M10 13.5a3.5 3.5 0 100-7 3.5 3.5 0 000 7zM10 1v2M10 17v2M1 10h2M17 10h2M3.6 3.6L5 5M15 15l1.4 1.4M3.6 16.4L5 15M15 5l1.4-1.4',
  moon: 'M16.5 12A7 7 0 018 3.5a7 7 0 108.5 8.5z',
  search: 'M8.5 14a5.5 5.5 0 100-11 5.5 5.5 0 000 11zM12.5 12.5L17 17',
  close: 'M4.5 4.5l11 11M15.5 4.5l-11 11',
  plus: 'M10 4v12M4 10h12',
  play: 'M6 4l10 6-10 6z',
  stop: 'M5.5 5.5h9v9h-9z',
  copy: 'M7 7V3h10v10h-4M3 7h10v10H3z',
  link: 'M8.5 11.5a3 3 0 004.2 0l3-3a3 3 0 00-4.2-4.2l-1 1M11.5 8.5a3 3 0 00-4.2 0l-3 3a3 3 0 004.2 4.2l1-1',
  download: 'M10 3v10m0 0l-4-4m4 4l4-4M3 17h14',
  send: 'M3 10l14-6-5 13-3-5.5zM9 11.5L17 4',
  more: 'M4.5 10h.01M10 10h.01M15.5 10h.01',
  edit: 'M4 16l.8-3.5L13.5 3.8l2.7 2.7L7.5 15.2z',
  back: 'M12 4l-6 6 6 6',
  enter: 'M9 3h7v14H9M3 10h9m0 0L8.5 6.5M12 10l-3.5 3.5',
  leave: 'M11 3H4v14h7M8 10h9m0 0l-3.5-3.5M17 10l-3.5 3.5',
} as const;

export type IconName = keyof typeof PATHS;

/** A decorative icon, hidden from screen readers. */
export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg class={`icon icon-${name}`} viewBox="0 0 20 20" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
