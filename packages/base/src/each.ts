/**
 * Calls `work` for each item, with at most `atOnce` calls running concurrently. After a failure, no further items are
 * started.
 *
 * @throws the first error, after all running calls have finished
 */
export async function each<T>(
  items: Iterable<T> | AsyncIterable<T>,
  atOnce: number,
  work: (item: T) => Promise<unknown>
): Promise<void> {
  // All loops share this generator. A loop that fails closes it, which stops the other loops too.
  const shared = (async function* () {
    yield* items
  })()
  const errors: unknown[] = []
  const lane = async (): Promise<void> => {
    for await (const item of shared) await work(item)
  }
  await Promise.all(Array.from({ length: atOnce }, () => lane().catch((error: unknown) => errors.push(error))))
  if (errors.length > 0) throw errors[0]
}
