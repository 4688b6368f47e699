/** Marks the content to which a name leads. */

import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { changes } from './live.ts'
import { useRead } from './use-read.ts'

/** A change of a name causes no event. */
const ASK_AGAIN_MS = 5_000

/** The labels of the names that lead to a CID, or into it. */
export function useLiveNames(): ReadonlyMap<string, readonly string[]> {
  const [labels, setLabels] = useState<ReadonlyMap<string, readonly string[]>>(new Map())
  const read = async (signal: AbortSignal): Promise<void> => {
    if (document.hidden) return
    const names = await client.names.list({ signal })
    const byCid = Map.groupBy(names, ({ published }) => /^\/ipfs\/([^/]+)/.exec(published?.value ?? '')?.[1] ?? '')
    setLabels(new Map([...byCid].map(([cid, some]) => [cid, some.map(({ label }) => label)])))
  }
  useRead(read, [changes.value], ASK_AGAIN_MS)
  return labels
}

export function LiveMark({ labels }: { readonly labels: readonly string[] | undefined }) {
  return labels === undefined ? null : (
    <b class="badge">
      Live<span>: {labels.join(', ')}</span>
    </b>
  )
}
