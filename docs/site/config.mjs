/** The VitePress configuration. docs/generate/site.ts copies it beside the pages, and writes site.json. */
import site from './site.json';

export default {
  title: `Odradek ${site.version}`,
  description: site.description,
  srcDir: 'pages',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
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
    nav: site.sidebar.map(({ text, items: [first] }) => ({ text, link: first.link ?? first.items[0].link })),
    sidebar: site.sidebar,
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: {
          searchOptions: {
            combineWith: 'AND',
            // The many short sections of the API reference would outrank the guides.
            boostDocument: (id) => (id.includes('/reference/client/') ? 0.3 : 1),
          },
        },
      },
    },
  },
  // The search index is one large chunk, which loads on demand.
  vite: { build: { chunkSizeWarningLimit: 10_000 } },
};
