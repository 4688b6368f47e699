/** Prepares the claim of an upload on a server, for the operators and for owners. See `state/pins/upload-merge.ts`. */

import { type PeerIdString, type Pin, type PinOptions, readShareId, withoutShareMarks } from '@quorate/client/api'
import type { UploadMerge } from '@quorate/ports'
import { inheritedMetadata, PARTS_UNTIL } from '../../state/pins/marks.ts'
import { strengthened } from '../../state/pins/upload-merge.ts'

/**
 * Returns the options that a new claim takes over from the pin of a version, a follow or a mirror. The expiry is left
 * out, because the new claim must not expire with the others. It must not keep the link of a mirrored share alive
 * either.
 */
export function takenOver(existing: Pin): Pin {
  const inherited = inheritedMetadata(existing)
  const metadata = readShareId(existing.cid) === undefined ? inherited : withoutShareMarks(inherited)
  return { ...existing, metadata, expireAtMs: undefined }
}

/** Adds the name and metadata that a pin shows to the claim of an upload, which would otherwise hide them. */
export function labelledLike(shown: Pin | undefined, asked: Pin, how: UploadMerge): Pin {
  if (shown === undefined) return asked
  const { name, metadata } = takenOver(shown)
  return { ...asked, name: (how === 'keep-name' && name) || asked.name, metadata: { ...asked.metadata, ...metadata } }
}

/** Tells the sender of an upload which of its options the existing pin has overruled. */
export function overruled(asked: PinOptions, pin: Pin): string | undefined {
  const factors = ['replicationFactorMin', 'replicationFactorMax'] as const
  const kept = [
    asked.expireAtMs !== undefined &&
      asked.expireAtMs !== pin.expireAtMs &&
      (pin.expireAtMs === undefined ? 'does not expire' : 'keeps its later expiry'),
    factors.some((factor) => asked[factor] !== 0 && asked[factor] !== pin[factor]) &&
      'keeps its higher number of copies',
    Object.entries(asked.metadata).some(([key, value]) => key !== PARTS_UNTIL && (pin.metadata[key] ?? '') !== value) &&
      'keeps its metadata'
  ].filter((text) => text !== false)
  return kept.length === 0
    ? undefined
    : `${pin.cid} was pinned already, and ${kept.join(' and ')}. To change the pin, use quorate-ctl pin add`
}

/** How the operators' claim for a request is committed. */
export interface UploadWrite {
  /** The claim in the command. */
  readonly sent: Pin
  /** Set if the state machine is to merge that claim. */
  readonly upload: UploadMerge | undefined
  /** The claim that results, unless the pin changes in the meantime. */
  readonly merged: Pin
  /** The present holders, if some are down. The merge keeps the holders, so a command before it must replace them. */
  readonly movedFrom: readonly PeerIdString[] | undefined
  overruled(asked: PinOptions): string | undefined
}

/** @param how - undefined if the request is no upload. Its claim is then committed as it is */
export function uploadWrite(
  own: Pin | undefined,
  pin: Pin,
  how: UploadMerge | undefined,
  mergesHere: boolean
): UploadWrite {
  const [from, to] = [(how && own?.allocations) ?? [], pin.allocations]
  const isMoved = to.length >= from.length && from.some((peer) => !to.includes(peer))
  const merged = how === undefined ? pin : strengthened(own && isMoved ? { ...own, allocations: to } : own, pin, how)
  return {
    sent: mergesHere ? merged : pin,
    upload: mergesHere ? undefined : how,
    merged,
    movedFrom: isMoved ? from : undefined,
    overruled: (asked) => how && own && overruled(asked, merged)
  }
}
