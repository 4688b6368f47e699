/** Works on several files at once, because each request to a bucket waits for the network. */

/** For files of a few kilobytes. */
export const SMALL_FILES_AT_ONCE = 16

/** After a failure, no further work starts. @throws the first error, when all work has ended */
export async function each<T>(items: Iterable<T>, atOnce: number, work: (item: T) => Promise<void>): Promise<void> {
  const iterator = items[Symbol.iterator]()
  const errors: unknown[] = []
  const lane = async (): Promise<void> => {
    try {
      for (let next = iterator.next(); next.done !== true && errors.length === 0; next = iterator.next())
        await work(next.value)
    } catch (error) {
      errors.push(error)
    }
  }
  await Promise.all(Array.from({ length: atOnce }, lane))
  if (errors.length > 0) throw errors[0]
}
