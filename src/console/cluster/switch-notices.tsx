import { describeSwitches } from '../../client/admin/switches.ts';
import { Feed, useFeeds } from '../feed.ts';
import { theClient } from '../session.ts';

const switches = new Feed(() => describeSwitches(theClient().internalCluster()), 5_000);

/** Shows that a planned switch has frozen the cluster, or has moved its topics. */
export function SwitchNotices() {
  useFeeds(switches);
  return (
    <>
      {switches.value.value?.map(({ isFinished, text }) => (
        <p key={text} class={isFinished ? 'verdict neutral' : 'failure'}>
          {text}
        </p>
      ))}
    </>
  );
}
