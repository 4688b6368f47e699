/** Splits lists and streams into batches. No batch is empty. */

/** Yields consecutive slices of `count` items. The last slice may be shorter. */
export function* slicesOf<T>(items: readonly T[], count: number): Generator<T[]> {
  for (let at = 0; at < items.length; at += count) yield items.slice(at, at + count)
}

/** Yields a batch as soon as it reaches one of the limits. Its last item may therefore take it over `limits.bytes`. */
export async function* batchesOf<T>(
  items: Iterable<T> | AsyncIterable<T>,
  limits: { readonly count: number; readonly bytes: number },
  bytesOf: (item: T) => number
): AsyncGenerator<T[]> {
  const batch: T[] = []
  let bytes = 0
  for await (const item of items) {
    bytes += bytesOf(item)
    if (batch.push(item) < limits.count && bytes < limits.bytes) continue
    yield batch.splice(0)
    bytes = 0
  }
  if (batch.length > 0) yield batch
}
