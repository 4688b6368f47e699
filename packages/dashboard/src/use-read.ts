/** A hook that loads data from the peer while a component is mounted. */

import { useEffect } from 'preact/hooks'

/**
 * Calls `read` immediately, and again whenever one of `inputs` changes. Errors are ignored, so the component keeps
 * showing its previous data.
 *
 * @param againMs - if set, `read` is also repeated, with this pause between calls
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
