import type { ComponentType } from 'preact';
import { useEffect } from 'preact/hooks';
import type { Operation } from '../core/protocol/access/access.ts';
import { COMPRESSION, loadCodec } from '../core/protocol/codecs/compression.ts';
import { ClusterPage } from './cluster/cluster-page.tsx';
import { useFeeds } from './feed.ts';
import { logs, minIsrs, nodes, topics } from './feeds.ts';
import { Login } from './login/login-button.tsx';
import { route } from './navigation.ts';
import { servingNode } from './origins.ts';
import { may } from './permissions.ts';
import { linkTo } from './route.ts';
import { origin, user } from './session.ts';
import { Icon, type IconName } from './ui/icons.tsx';
import { lazyPage } from './ui/lazy-page.tsx';
import { Notice } from './ui/notice.tsx';
import { ThemeButton } from './ui/theme.tsx';

interface Section {
  readonly title: string;
  /** The first path segment of the section's routes. */
  readonly name: string;
  readonly icon: IconName;
  readonly page: ComponentType;
  /** The detail page for the item named by the second path segment. */
  readonly detail?: ComponentType;
  /** The first path segment of the detail page's routes, if it differs from `name`. */
  readonly detailName?: string;
  /** The cluster permission required to show this section. */
  readonly needs?: Operation;
}

const SECTIONS: readonly [Section, ...Section[]] = [
  {
    title: 'Cluster',
    name: '',
    icon: 'cluster',
    page: ClusterPage,
    detailName: 'nodes',
    detail: lazyPage(() => import('./cluster/node-page.tsx').then((all) => all.NodePage)),
  },
  {
    title: 'Applications',
    name: 'applications',
    icon: 'applications',
    page: lazyPage(() => import('./applications/applications-page.tsx').then((all) => all.ApplicationsPage)),
  },
  {
    title: 'Topics',
    name: 'topics',
    icon: 'topics',
    page: lazyPage(() => import('./topics/topics-page.tsx').then((all) => all.TopicsPage)),
    detail: lazyPage(async () => {
      // Preload the schema parsers and the compression codecs, so that records can still be decoded if the
      // node that serves the console goes down.
      const { gzip, snappy, lz4, zstd } = COMPRESSION;
      const [{ TopicPage }] = await Promise.all([
        import('./topics/topic-page.tsx'),
        Promise.allSettled([
          import('../schemas/serdes/typed.ts'),
          ...[gzip, snappy, lz4, zstd].map(loadCodec),
        ]),
      ]);
      return TopicPage;
    }),
  },
  {
    title: 'Groups',
    name: 'groups',
    icon: 'groups',
    page: lazyPage(() => import('./groups/groups-page.tsx').then((all) => all.GroupsPage)),
    detail: lazyPage(() => import('./groups/group-page.tsx').then((all) => all.GroupPage)),
  },
  {
    title: 'Queues',
    name: 'queues',
    icon: 'queues',
    page: lazyPage(async () => {
      // Preload the admin client's code, so that the page still works if the node that serves it goes down.
      const [{ QueuesPage }] = await Promise.all([
        import('./queues/queues-page.tsx'),
        import('../queues/client/admin/queues.ts'),
      ]);
      return QueuesPage;
    }),
    detail: lazyPage(async () => {
      const [{ QueuePage }] = await Promise.all([
        import('./queues/queue-page.tsx'),
        import('../queues/client/engine.ts'),
      ]);
      return QueuePage;
    }),
  },
  {
    title: 'Schemas',
    name: 'schemas',
    icon: 'schemas',
    page: lazyPage(() => import('./schemas/schemas-page.tsx').then((all) => all.SchemasPage)),
    detail: lazyPage(() => import('./schemas/subject-page.tsx').then((all) => all.SubjectPage)),
  },
  {
    title: 'Connectors',
    name: 'connectors',
    icon: 'connectors',
    page: lazyPage(() => import('./connectors/connectors-page.tsx').then((all) => all.ConnectorsPage)),
  },
  {
    title: 'Transactions',
    name: 'transactions',
    icon: 'transactions',
    page: lazyPage(() => import('./transactions/transactions-page.tsx').then((all) => all.TransactionsPage)),
  },
  {
    title: 'Reassignments',
    name: 'moves',
    icon: 'moves',
    page: lazyPage(async () => {
      // Preload the admin client's code for reassignment plans and consumer lag, so that both still work if
      // the node that serves the console goes down.
      const [{ MovesPage }] = await Promise.all([
        import('./moves/moves-page.tsx'),
        import('../client/admin/operations.ts'),
      ]);
      return MovesPage;
    }),
    needs: 'describe',
  },
  {
    title: 'Quotas',
    name: 'quotas',
    icon: 'quotas',
    page: lazyPage(() => import('./quotas/quotas-page.tsx').then((all) => all.QuotasPage)),
    needs: 'describeConfigs',
  },
  {
    title: 'Access',
    name: 'access',
    icon: 'access',
    page: lazyPage(async () => {
      // Load the client's security module together with the page. The client would otherwise download it on
      // first use, when the node that serves the console may be down.
      const [{ AccessPage }] = await Promise.all([
        import('./access/access-page.tsx'),
        import('../core/client/security.ts'),
      ]);
      return AccessPage;
    }),
    needs: 'describe',
  },
];

/** Remounts the page when the user changes, because permissions may differ. */
export const Shell = () => <Frame key={user.value} />;

/** The navigation and layout around every page. */
function Frame() {
  useFeeds(nodes, topics, logs, minIsrs);
  const [name = '', detail] = route.value.path;
  const section = SECTIONS.find((each) => each.name === name || each.detailName === name) ?? SECTIONS[0];
  useEffect(() => {
    // Scroll the current section into view, because the navigation bar overflows on phones.
    document
      .querySelector('.sections [aria-current]')
      ?.scrollIntoView({ block: 'nearest', inline: 'center' });
    document.title = [...route.value.path.slice(1, 2), section.title, 'Odradek'].join(' · ');
  }, [route.value]);
  const hasNoPermissions = nodes.value.value?.authorizedOperations?.length === 0;
  const Page = (detail !== undefined && section.detail) || section.page;
  return (
    <>
      <nav class="sections" aria-label="Sections">
        <a class="brand" href={linkTo([])}>
          <Icon name="spool" />
          Odradek
        </a>
        {SECTIONS.filter(({ needs }) => !needs || may(needs)).map(({ title, name, icon }) => (
          <a
            key={name}
            href={linkTo(name ? [name] : [])}
            {...(name === section.name && { 'aria-current': 'page' })}
          >
            <Icon name={icon} />
            {title}
          </a>
        ))}
        <span class="end">
          <Login isNeeded={hasNoPermissions} />
          <Connection />
          <ThemeButton />
        </span>
      </nav>
      <main>
        <ConnectionBanner />
        <Page />
      </main>
      <Notice />
    </>
  );
}

/**
 * Shows the connection status. Polling continues while disconnected, so the console reconnects automatically.
 */
function Connection() {
  const isLost = nodes.error.value !== undefined;
  const isKnown = nodes.value.value !== undefined;
  const text = isLost ? 'disconnected' : isKnown ? 'live' : 'connecting';
  return (
    <span class={`connection ${isLost ? 'lost' : isKnown ? 'live' : ''}`} role="status">
      <i aria-hidden="true" />
      {text}
    </span>
  );
}

/** A banner shown when the node that served the page is down, or when no node responds. */
function ConnectionBanner() {
  const own = servingNode(origin, nodes.value.value?.brokers ?? []);
  const isLost = nodes.error.value !== undefined;
  if (!isLost && !own?.isFenced) return null;
  return (
    <div class="problems">
      {isLost ? (
        <div class="bad" role="alert">
          <b>No node is responding</b>
          <span>The data shown is out of date. The console will reconnect automatically.</span>
        </div>
      ) : (
        <div class="warning" role="status">
          <b>Node {own?.id}, which served this page, is down</b>
          <span>The console is now connected through the other nodes.</span>
        </div>
      )}
    </div>
  );
}
