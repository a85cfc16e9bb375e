/** The VitePress configuration. docs/generate/site.ts copies it beside the pages, and writes site.json. */
import site from './site.json';

const API = '/docs/reference/client/';

/** The use cases repeat pages of other sections. Listing a page twice would break its "Previous" and "Next" links. */
const USE_CASES = { text: 'Use cases', link: '/docs/#use-cases' };
const sections = site.sidebar.filter(({ text }) => text !== USE_CASES.text);

/** In the default theme, long names push the last column of a reference table out of sight. */
const WIDE_TABLES = `
#app .VPDoc .content-container { max-width: 1000px }
#app .VPDoc .container > .content { padding-inline: 0 }
#app td, #app th { padding: 8px }
#app td:last-child { overflow-wrap: anywhere; min-width: 10em }
#app td:not(:last-child) code { display: inline-block; max-width: 18em; line-height: 1.3 }`;

export default {
  title: `Odradek ${site.version}`,
  description: site.description,
  srcDir: 'pages',
  head: [
    ['link', { rel: 'icon', href: 'data:,' }],
    ['style', {}, WIDE_TABLES],
  ],
  // Otherwise each of the 600 pages repeats the list of all pages.
  metaChunk: true,
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    // The pages are plain Markdown, in which <T>, {a} and :name: are text.
    html: false,
    attrs: { disable: true },
    anchor: {
      slugify: (heading) =>
        heading
          .toLowerCase()
          .replace(/[^\w -]/g, '')
          .replaceAll(' ', '-'),
    },
    languageAlias: { conf: 'ini', rsyslog: 'ini', service: 'ini', timer: 'ini', mjs: 'js', cjs: 'js' },
    config(markdown) {
      markdown.disable('emoji');
      const { rules } = markdown.renderer;
      const { text, code_inline: code } = rules;
      // Vue would evaluate {{ }}.
      const literal = (html) => html.replaceAll('{{', '&#123;&#123;');
      rules.code_inline = (...args) => literal(code(...args));
      // The API reference marks the rows of its tables with empty anchors, its only HTML.
      rules.text = (...args) =>
        literal(text(...args)).replace(/&lt;a id=&quot;([\w-]+)&quot;&gt;&lt;\/a&gt;/g, '<a id="$1"></a>');
    },
  },
  themeConfig: {
    nav: [
      ...sections.map(({ text, items: [first] }) => ({ text, link: first.link ?? first.items[0].link })),
      USE_CASES,
    ],
    // Most pages belong to the API reference, and each would contain a copy of the whole navigation.
    sidebar: {
      '/': sections,
      [API]: [
        { text: 'Manual', link: '/docs/' },
        { text: 'Client API', link: API },
      ],
    },
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: {
          searchOptions: {
            combineWith: 'AND',
            // With the default of 0.2, "dead" finds "read".
            fuzzy: 0.1,
            // The many short sections of the API reference would outrank the guides. The browser gets only this function's text.
            boostDocument: (id) => (id.includes('/reference/client/') ? 0.3 : 1),
          },
        },
      },
    },
  },
  // The search index is one large chunk, which loads on demand.
  vite: { build: { chunkSizeWarningLimit: 10_000 } },
};
