/**
 * The section of the overview page that shows whether the public IPFS network can find the cluster's content. It is
 * hidden for a private cluster.
 */

import { nameOf, publicDetailsIn, publicDetailsMetric, publicReachIn, publicReachMetric } from '@quorate/client'
import { client } from './api.ts'
import { overview } from './live.ts'
import { Mark } from './status.tsx'
import { usePolled } from './use-read.ts'

const READ_INTERVAL_MS = 15_000
const MAX_NAMES = 4

export function PublicNetwork() {
  const { members } = overview.value
  const read = async (signal: AbortSignal) => {
    const metrics = (name: string) => client.metrics(name, { signal })
    const [states, details] = await Promise.all([metrics(publicReachMetric), metrics(publicDetailsMetric)])
    return [...publicReachIn(states), ...publicDetailsIn(details)]
  }
  const [found = []] = usePolled(read, [], READ_INTERVAL_MS)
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
