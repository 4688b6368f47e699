/** A helper for maps of counts. */

/** Changes the count of a key. A count that reaches zero is deleted, so that the map does not grow without limit. */
export function addToCount<Key>(counts: Map<Key, number>, key: Key, change: number): void {
  const count = (counts.get(key) ?? 0) + change
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}
