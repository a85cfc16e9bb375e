/** Appends a value to the list stored under `key`, creating the list if necessary. */
export function addTo<K, V>(lists: Map<K, V[]>, key: K, value: V): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [value]);
  else list.push(value);
}

/** Converts partition lists, keyed by topic id, to the `topics` field of a request. */
export function topicsOf<T>(lists: ReadonlyMap<string, T>): { topicId: string; partitions: T }[] {
  return [...lists].map(([topicId, partitions]) => ({ topicId, partitions }));
}

/** Groups partitions by the name of their topic, as most requests list them. */
export function byTopic(
  partitions: readonly { readonly topic: string; readonly partition: number }[],
): { topic: string; partitions: number[] }[] {
  const lists = new Map<string, number[]>();
  for (const { topic, partition } of partitions) addTo(lists, topic, partition);
  return [...lists].map(([topic, indexes]) => ({ topic, partitions: indexes }));
}
