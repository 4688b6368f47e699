/** Whether the public IPFS network can find the content, on the first page. Nothing for a private cluster. */

import {
  nameOf,
  type PublicReach,
  publicDetailsIn,
  publicDetailsMetric,
  publicReachIn,
  publicReachMetric
} from '@quorate/client'
import { useEffect, useState } from 'preact/hooks'
import { client } from './api.ts'
import { overview } from './live.ts'
import { Mark } from './status.tsx'

const READ_INTERVAL_MS = 15_000
const MAX_NAMES = 4

export function PublicNetwork() {
  const { members } = overview.value
  const [found, setFound] = useState<readonly PublicReach[]>([])
  useEffect(() => {
    const aborted = new AbortController()
    const read = (): void => {
      if (document.hidden) return
      const options = { signal: aborted.signal }
      Promise.all([client.metrics(publicReachMetric, options), client.metrics(publicDetailsMetric, options)]).then(
        ([states, details]) => setFound([...publicReachIn(states), ...publicDetailsIn(details)]),
        () => undefined
      )
    }
    read()
    const timer = setInterval(read, READ_INTERVAL_MS)
    return () => {
      clearInterval(timer)
      aborted.abort()
    }
  }, [])
  if (found.length === 0) return null
  const subject = (peers: readonly string[]): string => {
    const names = peers.map((peer) => nameOf(members.find(({ id }) => id === peer) ?? { id: peer, peername: '' }))
    return `${peers.length > 1 ? 'Each of ' : ''}${peers.length > MAX_NAMES ? `${peers.length} peers` : names.join(', ')}`
  }
  return (
    <section aria-labelledby="public-network">
      <h2 id="public-network">Public IPFS network</h2>
      {found.map(({ peers, text, advice, isUnknown }) => (
        <p key={text}>
          <Mark tone={advice === '' && !isUnknown ? 'good' : 'idle'} /> {subject(peers)} {text}.
          {advice !== '' && ` To change that, ${advice}.`}
        </p>
      ))}
    </section>
  )
}
