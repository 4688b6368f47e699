/**
 * Decides which claim keeps a share alive. Every recipient knows the share's stamp and can pin a CID with it, so a pin
 * is not enough. The claim must be the one with which the share was created (decision 0103).
 */

import { hash } from 'node:crypto'
import {
  ApiError,
  hasShareMarks,
  keyHashOfShare,
  type Pin,
  type PinClaim,
  readLinkId,
  sharedCid,
  shareMarks
} from '@quorate/client/api'
import type { ClusterPeer } from '@quorate/ports'

const SHARE_ENDED = shareMarks.ended

export const isEndedShare = ({ metadata }: Pin): boolean => metadata[SHARE_ENDED] !== undefined

/** Returns the pin with or without the mark `SHARE_ENDED`. */
export function withShareEnded(pin: Pin, hasEnded: boolean): Pin {
  const { [SHARE_ENDED]: _mark, ...metadata } = pin.metadata
  return { ...pin, metadata: hasEnded ? { ...metadata, [SHARE_ENDED]: 'true' } : metadata }
}

/**
 * A share from a release up to 0.24.0 has no key, so its mark alone turns its link on. A request may therefore keep
 * that mark, but not add it.
 *
 * @param own - the requester's present pin of the CID
 * @throws {ApiError} `forbidden` if the pin adds the mark
 */
export function refuseKeylessShare(pin: Pin, own: Pin | undefined): void {
  const isKeyless = hasShareMarks(pin) && keyHashOfShare(pin.cid) === undefined
  if (isKeyless && isOfCreator(pin) && !(own !== undefined && isOfCreator(own)))
    throw new ApiError(
      'forbidden',
      `${pin.cid} is a share without a key, so a pin cannot turn its link on. Pin it without the metadata ${shareMarks.path}, or create a new share with a current client`
    )
}

/** Returns `own` with the marks of `saved` if only those turn the share's link on, and otherwise undefined. */
export function withLinkOf(own: Pin | undefined, saved: Pin): Pin | undefined {
  const opens = (pin: Pin): boolean => hasShareMarks(pin) && isOfCreator(pin) && !isEndedShare(pin)
  if (own === undefined || !opens(saved) || opens(own)) return undefined
  const marks = Object.entries(saved.metadata).filter(([name]) => name === shareMarks.path || name === shareMarks.key)
  return withShareEnded({ ...own, metadata: { ...own.metadata, ...Object.fromEntries(marks) } }, false)
}

/**
 * Returns the pin of the share's creator, or undefined if the share has ended.
 *
 * @param pinOf - reads an owner's own pin of the ID, because the pinset leaves out an owner's metadata
 */
export async function creatorsPin(
  claims: readonly PinClaim[],
  pinOf: (owner: string) => Promise<{ readonly pin: Pin } | undefined>
): Promise<Pin | undefined> {
  for (const { holder, id, pin } of claims) {
    if ((holder === 'mirror' || (holder === 'operators' && isOfCreator(pin))) && !isEndedShare(pin)) return pin
    const owned = holder === 'owner' ? await pinOf(id) : undefined
    if (owned !== undefined && isOfCreator(owned.pin)) return owned.pin
  }
  return undefined
}

/** The IDs of shares from releases up to 0.24.0 lack the hash of a key. `refuseKeylessShare` guards their mark. */
function isOfCreator({ cid, metadata }: Pin): boolean {
  const expected = keyHashOfShare(cid)
  if (expected === undefined) return metadata[shareMarks.path] !== undefined
  const actual = hash('sha256', metadata[shareMarks.key] ?? '', 'buffer')
  return actual.subarray(0, expected.length).equals(expected)
}

/** For admins: returns the shared content for the link ID or the pin of a share, and any other CID as it is. */
export const contentOfShare = async (
  { denials }: Pick<ClusterPeer, 'denials'>,
  cid: string,
  signal: AbortSignal
): Promise<string> => sharedCid(readLinkId(cid) ? await denials.find(`/share/${cid}`, 'add', { signal }) : cid)
