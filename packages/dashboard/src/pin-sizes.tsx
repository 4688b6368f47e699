/** Loads and shows the sizes of pins, for the pin list and the details panel. */

import { formatBytes } from '@quorate/base/format-bytes'
import { pause } from '@quorate/base/pause'
import type { Pin, SizedPin } from '@quorate/client'
import { useEffect, useState } from 'preact/hooks'
import { client } from './api.ts'
import { formatCount } from './format.ts'
import { followCopies } from './live.ts'
import { CIDS_PER_REQUEST } from './pin-pages.ts'

type Sized = Omit<SizedPin, 'pin'> & { readonly pin: Pick<Pin, 'cid' | 'mode'> }

/** How soon to ask again for unknown sizes. A peer may measure a pin only some time after it has made its copy. */
const ASK_AGAIN_MS = 5000

/** Loads the sizes of the given pins, keyed by CID. A pin is absent from the map until the peer has responded. */
export function useSizes(pins: readonly Sized['pin'][]): ReadonlyMap<string, Sized> {
  const [sizes, setSizes] = useState<ReadonlyMap<string, Sized>>(new Map())
  const [attempt, setAttempt] = useState(0)
  const unknown = pins.filter(
    ({ cid, mode }) => sizes.get(cid)?.bytes === undefined || sizes.get(cid)?.pin.mode !== mode
  )
  useEffect(() => {
    if (unknown.length === 0) return
    let timer: ReturnType<typeof setTimeout> | undefined
    const stop = followCopies(async (signal) => {
      clearTimeout(timer)
      // Wait briefly, so that no request is sent for rows that the user only scrolls past.
      await pause(80)
      const found = new Map(unknown.map((pin): [string, Sized] => [pin.cid, { pin, bytes: undefined }]))
      try {
        for (let at = 0; at < unknown.length; at += CIDS_PER_REQUEST) {
          const cids = unknown.slice(at, at + CIDS_PER_REQUEST).map(({ cid }) => cid)
          for await (const sized of client.sizes.list({ cids, signal })) found.set(sized.pin.cid, sized)
        }
      } catch {
        // The sizes that could not be loaded are shown as unknown.
      }
      if (signal.aborted) return
      setSizes((known) => new Map([...known, ...found]))
      timer = setTimeout(() => setAttempt(attempt + 1), ASK_AGAIN_MS)
    })
    return () => {
      clearTimeout(timer)
      stop()
    }
  }, [unknown.map(({ cid }) => cid).join(), attempt])
  return sizes
}

export function Size({ sized }: { readonly sized: Sized | undefined }) {
  if (sized?.bytes === undefined) return <span class="quiet">{sized === undefined ? '…' : 'unknown'}</span>
  const exact = `${formatCount(sized.bytes)} bytes`
  return sized.reportedBy === undefined ? (
    <span title={exact}>{formatBytes(sized.bytes)}</span>
  ) : (
    <i title={`${exact}, as reported by ${sized.reportedBy}, which only stores`}>{formatBytes(sized.bytes)}?</i>
  )
}
