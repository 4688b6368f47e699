/** Hooks that load data from the peer while a component is mounted. */

import { useEffect, useState } from 'preact/hooks'
import { reporting } from './dialog.tsx'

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

/**
 * Like {@link useRead}, but returns the last result, which is undefined at first, and the error message of the last
 * call, which is empty after a success.
 */
export function useLoaded<T>(read: (signal: AbortSignal) => Promise<T>, inputs: readonly unknown[], againMs?: number) {
  const [value, setValue] = useState<T | undefined>(undefined)
  const [error, setError] = useState('')
  const load = reporting(setError, (signal) => read(signal).then(setValue))
  useRead(load, inputs, againMs)
  return [value, error] as const
}
