/** Waits for a condition in tests of all packages. */

/** Waits for one turn of the event loop. */
export const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

export async function until(condition: () => boolean): Promise<void> {
  // Without a limit, a failed test would keep its process running forever.
  const endMs = performance.now() + 30_000
  while (!condition()) {
    if (performance.now() > endMs) throw new Error(`waited 30 s in vain for ${condition}`)
    await turn()
  }
}
