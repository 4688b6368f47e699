/** Reads from the peer while a component is shown. */

import { useEffect } from 'preact/hooks'

/**
 * Calls `read` at once, and again when an input changes. If it fails, the page keeps what it shows.
 *
 * @param againMs - the pause before it is repeated. By default, it is not
 */
export function useRead(
  read: (signal: AbortSignal) => Promise<unknown>,
  inputs: readonly unknown[],
  againMs?: number
): void {
  useEffect(() => {
    const ending = new AbortController()
    let timer: ReturnType<typeof setTimeout> | undefined
    const run = async (): Promise<void> => {
      await read(ending.signal).catch(() => undefined)
      if (againMs !== undefined && !ending.signal.aborted) timer = setTimeout(() => void run(), againMs)
    }
    void run()
    return () => {
      ending.abort()
      clearTimeout(timer)
    }
  }, inputs)
}
