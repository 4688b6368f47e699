/**
 * `pin rm`: removes content from the pinset, and warns about side effects, such as versions or follows that are removed
 * with it.
 */

import { type PinClaim, type PinClaims, parseContentPath } from '@quorate/client'
import { readContent } from '../arguments.ts'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { printable } from '../layout.ts'
import { checkWaitFlags, finishChange, waitFlags } from '../pin-flags.ts'
import { describeClaimant, replacedBy } from './pin-why.ts'

/** Fetches the claims on a CID. Returns undefined if the peer does not provide them, as with IPFS Cluster. */
const claimsOf = ({ client, signal }: Context, cid: string): Promise<PinClaims | undefined> =>
  client.claims(cid, { signal }).catch(() => undefined)

/** Whether a claim outlasts `pin rm`. */
const stays = ({ holder }: PinClaim): boolean => holder.startsWith('owner') || holder === 'tree'

async function warnOfOthers(context: Context, { cid, claims, names }: PinClaims): Promise<void> {
  for (const claim of claims) {
    if (claim.holder === 'mirror')
      await context.warn(`${describeClaimant(claim)} copies it again, unless it is removed there`)
    if (claim.holder === 'version' || claim.holder === 'follow')
      await context.warn(`this has also ended ${describeClaimant(claim)}`)
  }
  for (const name of names) {
    await context.warn(
      printable(
        `the name ${name} points to this content, which has no pin any more. ` +
          `Bring it back with "quorate-ctl pin restore ${cid}", or run "quorate-ctl name rollback ${name}"`
      )
    )
  }
}

/** Names the earlier versions of a removed pin, which may be the only complete ones. */
async function warnOfReplaced(context: Context, replaced: readonly PinClaims[]): Promise<void> {
  for (const { cid } of replaced)
    await context.warn(
      `this pin had replaced ${cid}, whose content is still in the trash. To keep it: quorate-ctl pin restore ${cid}`
    )
}

export const command: Command = {
  examples: ['pin rm $CID'],
  options: waitFlags,
  operands: { usage: '<CID|path>', min: 1, max: 1 },
  inSeveralDatacenters: true,
  run: async (args, context) => {
    checkWaitFlags(args)
    const path = readContent(args.operands[0] ?? '')
    const { namespace, root, segments } = parseContentPath(path)
    // Read the claims before unpinning if possible. For an IPNS name or a path with segments, the CID is known only
    // from the unpin response, when the claims are already removed.
    const before = namespace !== 'ipns' && segments.length === 0 ? await claimsOf(context, root) : undefined
    const findReplaced = (of: PinClaims | undefined) => of && replacedBy(context, of).catch(() => [])
    const replacedBefore = await findReplaced(before)
    const pin = await context.client.unpin(path, { signal: context.signal })
    const claims = before ?? (await claimsOf(context, pin.cid))
    // Check whether the claim of an owner or a tree remains. If the caller is an owner, this finds nothing: an owner
    // sees only its own claim, which was just removed.
    const left = claims?.claims.some(stays) ? (await claimsOf(context, pin.cid))?.claims.find(stays) : undefined
    if (claims !== undefined) await warnOfOthers(context, left === undefined ? claims : { ...claims, names: [] })
    if (left !== undefined) await context.warn(`the content stays pinned, because ${describeClaimant(left)} needs it`)
    await warnOfReplaced(context, replacedBefore ?? (await findReplaced(claims)) ?? [])
    await finishChange(args, context, pin, left === undefined ? 'unpinned' : 'pinned')
  }
}
