/** Keeps the denials of one content together. `denial-groups.ts` of the client package says how the list records that. */

import type { AbortOptions } from '@quorate/base'
import { type CidString, type Denial, groupDenials, variantOf } from '@quorate/client/api'
import type { DenialRequest, Denials } from '@quorate/ports'
import { hashOfCid } from '../../../state/stored-denial.ts'

/** The entries of these CIDs and of their variants. That of the first CID comes first. */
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

/** Each block once, and without that of `own`. */
export function othersOf(own: CidString, cids: readonly CidString[]): CidString[] {
  const hashes = cids.map(hashOfCid)
  return cids.filter((_cid, at) => hashes[at] !== hashOfCid(own) && hashes.indexOf(hashes[at]!) === at)
}

/**
 * Denies a CID and its variants, also those that the list has already. Each is a write of its own. The group is connected after each of them, so a
 * repetition completes it.
 *
 * @param request - an empty reason keeps the present one, and the CID must be denied then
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
  // Another spelling of its own CID would look like the path of a variant.
  const path = variantOf(request) === undefined ? request.path : link
  // A new path replaces the one by which the entry may belong to its group, so the others then name this entry.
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
