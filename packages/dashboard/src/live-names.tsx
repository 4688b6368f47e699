/** Shows a "Live" badge on the pins that one of the cluster's IPNS names currently points to. */

import { client } from './api.ts'
import { changes } from './live.ts'
import { usePolled } from './use-read.ts'

/** Polling interval for the names. No event reports changes to them. */
const ASK_AGAIN_MS = 5_000

/** Returns a map from each CID to the labels of the names that point to that CID or to a path below it. */
export function useLiveNames(): ReadonlyMap<string, readonly string[]> {
  const read = async (signal: AbortSignal) => {
    const names = await client.names.list({ signal })
    const byCid = Map.groupBy(names, ({ published }) => /^\/ipfs\/([^/]+)/.exec(published?.value ?? '')?.[1] ?? '')
    return new Map([...byCid].map(([cid, some]) => [cid, some.map(({ label }) => label)]))
  }
  const [labels] = usePolled(read, [changes.value], ASK_AGAIN_MS)
  return labels ?? new Map()
}

export function LiveMark({ labels }: { readonly labels: readonly string[] | undefined }) {
  return labels === undefined ? null : (
    <b class="badge">
      Live<span>: {labels.join(', ')}</span>
    </b>
  )
}
