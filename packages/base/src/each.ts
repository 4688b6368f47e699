/** Works on `atOnce` items at a time. After a failure, no further items are taken. @throws the first error, when all work has ended */
export async function each<T>(
  items: Iterable<T> | AsyncIterable<T>,
  atOnce: number,
  work: (item: T) => Promise<unknown>
): Promise<void> {
  // A lane that fails closes the generator for all.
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
