/** Hooks that load data from the peer while a component is mounted. */

import { useEffect, useState } from 'preact/hooks'
import { reporting } from './dialog.tsx'

type Read<T> = (signal: AbortSignal) => Promise<T>

/**
 * Calls `read` immediately, and again whenever one of `inputs` changes. Errors are ignored, so the component keeps
 * showing its previous data.
 *
 * @param againMs - if set, `read` is also repeated, with this pause between calls
 */
export function useRead(read: Read<unknown>, inputs: readonly unknown[], againMs?: number): void {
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
export function useLoaded<T>(read: Read<T>, inputs: readonly unknown[], againMs?: number, isWanted = () => true) {
  const [value, setValue] = useState<T | undefined>(undefined)
  const [error, setError] = useState('')
  const load = reporting(setError, async (signal) => {
    if (isWanted()) setValue(await read(signal))
  })
  useRead(load, inputs, againMs)
  return [value, error] as const
}

/** Like {@link useLoaded}, but asks nothing while the tab is hidden. */
export const usePolled = <T>(read: Read<T>, inputs: readonly unknown[], againMs: number) =>
  useLoaded(read, inputs, againMs, () => !document.hidden)
