/**
 * Treats the denials of a CID and of its variants as one *group*, so that they are added and removed together. Each
 * variant's entry links to another entry of the group through its `path`. `denial-groups.ts` in the client package
 * describes this format.
 */

import type { AbortOptions } from '@quorate/base'
import { type CidString, type Denial, groupDenials, variantOf } from '@quorate/client/api'
import type { DenialRequest, Denials } from '@quorate/ports'
import { hashOfCid } from '../../../state/takedown/stored-denial.ts'

/**
 * Returns the denials of these CIDs and of their variants. The denial of the first CID, if there is one, comes first.
 */
export async function groupOf(
  denials: Pick<Denials, 'list'>,
  cids: readonly CidString[],
  call: AbortOptions
): Promise<Denial[]> {
  const hashes = cids.map(hashOfCid)
  const groups = groupDenials((await Array.fromAsync(denials.list(call))).flat())
  const found = groups.filter((group) => group.some(({ cid }) => hashes.includes(hashOfCid(cid)))).flat()
  const rank = ({ cid }: Denial): number => Number(hashOfCid(cid) !== hashes[0])
  return found.sort((a, b) => rank(a) - rank(b))
}

/**
 * Returns the CIDs without duplicates and without `own`. Two CIDs count as the same if they have the same multihash.
 */
export function othersOf(own: CidString, cids: readonly CidString[]): CidString[] {
  const hashes = cids.map(hashOfCid)
  return cids.filter((_cid, at) => hashes[at] !== hashOfCid(own) && hashes.indexOf(hashes[at]!) === at)
}

/**
 * Denies a CID together with its variants: the `computed` ones, and any that are already in the list. Each denial is a
 * separate write. The entries stay linked after every write, so an interrupted call can be completed by repeating it.
 *
 * @param request - if its reason is empty, the existing reason is kept, and the CID must already be denied
 */
export async function denyGroup(
  denials: Pick<Denials, 'list' | 'add'>,
  request: DenialRequest,
  computed: readonly CidString[],
  call: AbortOptions
): Promise<Denial> {
  const before = await groupOf(denials, [request.cid, ...computed], call)
  const entryOf = (cid: CidString) => before.find((entry) => hashOfCid(entry.cid) === hashOfCid(cid))
  const own = entryOf(request.cid)
  const cid = own?.cid ?? request.cid
  const link = `/ipfs/${cid}`
  const { reason, by } = request.reason === '' ? (own ?? request) : request
  // Normalize a path that is just another spelling of this CID, because it would look like the link of a variant.
  const path = variantOf(request) === undefined ? request.path : link
  // These entries are already linked to this one and need no new link. With a new path, none counts as linked: the old
  // path may have been the only connection to the group, so all variants are then pointed at this entry.
  const attached = path === '' ? (groupDenials(before).find((group) => group.includes(own!)) ?? []) : []
  const write = async (cid: CidString, path: string): Promise<Denial> => {
    const entry = entryOf(cid)
    const isSame = entry?.reason === reason && entry.by === by && (path === '' || path === entry.path)
    return isSame ? entry : await denials.add({ cid, path, reason, by }, call)
  }
  const first = own === undefined ? await write(cid, path) : undefined
  const variants = othersOf(cid, [...before.map((entry) => entry.cid), ...computed])
  for (const other of variants) await write(other, attached.includes(entryOf(other)!) ? '' : link)
  return { ...(first ?? (await write(cid, path))), variants }
}
