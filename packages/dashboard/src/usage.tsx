/** Shows an owner's usage compared with their limits. */

import { formatBytes } from '@quorate/base/format-bytes'
import type { Owner } from '@quorate/client'
import { useEffect, useState } from 'preact/hooks'
import { client } from './api.ts'
import { formatCount } from './format.ts'
import { followCopies } from './live.ts'
import { session } from './session.ts'
import { Mark } from './status.tsx'

interface ShareProps {
  readonly used: number
  /** The limit, or 0 if there is none. */
  readonly limit: number
  readonly format: (value: number) => string
}

export function Share({ used, limit, format }: ShareProps) {
  if (limit === 0) return <span class="share">{format(used)}</span>
  const isFull = used >= limit
  return (
    <span class={isFull ? 'share warning' : 'share'}>
      <span class="state">
        {isFull && <Mark tone="warning" />}
        {format(used)} of {format(limit)}
      </span>
      <span class="bar" aria-hidden="true">
        {used > 0 && <i class={isFull ? '' : 'good'} style={{ width: `${(100 * used) / limit}%` }} />}
      </span>
    </span>
  )
}

/** Shows an owner's storage, and the size of the deleted files within it and beside it. */
export function Storage({ bytes, quotaBytes, removedBytes = 0, softBytes = 0 }: Owner) {
  return (
    <>
      <Share used={bytes} limit={quotaBytes} format={formatBytes} />
      {removedBytes > softBytes && (
        <small class="share">including {formatBytes(removedBytes - softBytes)} of deleted files</small>
      )}
      {softBytes > 0 && (
        <small class="share">plus {formatBytes(softBytes)} of deleted files, kept while there is room</small>
      )}
    </>
  )
}

/** Shows the signed-in owner's storage and pin usage. Renders nothing if the user is not an owner. */
export function Usage() {
  const [owner, setOwner] = useState<Owner | undefined>(undefined)
  const read = (signal: AbortSignal) => client.ownOwner({ signal }).then(setOwner, () => undefined)
  useEffect(() => (session.value?.owner === undefined ? undefined : followCopies(read)), [])
  if (owner === undefined) return null
  return (
    <section class="usage" aria-label="Usage">
      <p>
        <small>Storage</small> <Storage {...owner} />
      </p>
      <p>
        <small>Pins</small> <Share used={owner.pins} limit={owner.maxPins} format={formatCount} />
      </p>
      {owner.maxCopies > 0 && (
        <p>
          <small>Copies</small> <span class="share">at most {owner.maxCopies}</span>
        </p>
      )}
    </section>
  )
}
