/**
 * Publishes the pins that a restore of an older backup has made private, when that backup is restored again with
 * `--public`. A claim that somebody has made private since has another timestamp than the backup, and stays private.
 */

import { type AbortOptions, each } from '@quorate/base'
import type { Pin, SavedStamp } from '@quorate/client/api'
import { ownerIn } from '@quorate/rules'
import { seriesWith } from '../../state/names/series.ts'
import { ownClaim } from '../../state/owners/owned-content.ts'
import { claimOf, OPERATORS, ownerClaimant, withoutPrivacy } from '../../state/pins/claims.ts'
import { encodePin } from '../../state/pins/pin-codec.ts'
import { isPart } from '../../state/pins/removed-pin.ts'
import type { SeriesWriter } from '../names/index.ts'
import type { SavedOwnersComponents } from '../owners/index.ts'
import type { Server } from './needs.ts'

const AT_ONCE = 256

type Parts = Pick<Server, 'state' | 'consensus' | 'shards'> &
  Pick<SavedOwnersComponents, 'ownerLog'> & { readonly writer: SeriesWriter }

export async function publishRestored(parts: Parts, saved: readonly SavedStamp[], call: AbortOptions): Promise<number> {
  let count = 0
  await each(saved, AT_ONCE, async (one) => {
    if (await publishOne(parts, one, call)) count++
  })
  return count
}

async function publishOne(parts: Parts, { cid, owner, timestampMs }: SavedStamp, call: AbortOptions): Promise<boolean> {
  const { state, consensus, shards, ownerLog, writer } = parts
  // A shard follows its root.
  const isRestored = (claim: Pin | undefined): claim is Pin =>
    claim?.private === true && claim.timestampMs === timestampMs && !isPart(claim)
  const content = owner ? await state.owners.content(owner, cid) : undefined
  const own = owner ? content && ownClaim(content, ownerClaimant(owner)) : claimOf(await state.claims(cid), OPERATORS)
  let isChanged = isRestored(own)
  if (isRestored(own)) {
    const pin = withoutPrivacy(own)
    if (content === undefined) await consensus.logPins([encodePin(pin)], call)
    else {
      const claim = { pin: { ...pin, allocations: [] }, bytes: content.bytes }
      const [refusal] = await ownerLog.claim(content.owner, [claim], { ...call, isUnlimited: true })
      if (refusal !== undefined) throw refusal
    }
    if (pin.type === 'meta-pin') await shards.finish(cid, [], call)
  }
  for (const { id } of seriesWith(state.series(), cid).filter(({ id }) => ownerIn(id) === (owner || undefined))) {
    await writer.change(async () => {
      const series = state.series().get(id)
      const published = series && (await writer.publishing(series, cid))
      if (series === undefined || published?.pin.timestampMs !== timestampMs) return undefined
      isChanged = true
      return { series, ...published }
    }, call)
  }
  return isChanged
}
