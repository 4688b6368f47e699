/**
 * `pin why`: lists the claims on a CID, which are the reasons why the cluster keeps it. `ipfs-cluster-ctl` has no
 * equivalent.
 */

import { type PinClaim, type PinClaims, pinClaimsCodec, shareIdIn } from '@quorate/client'
import type { Command } from '../command.ts'
import { pinOfShare } from '../content/own-share.ts'
import type { Context } from '../context.ts'
import { layoutSecond, printable } from '../layout.ts'
import { contentOf, layoutVersion, noVersions, targetOperand, treePathOf, versionsAt } from './takedown-targets.ts'

export function describeClaimant({ holder, id }: PinClaim): string {
  const texts = new Map([
    ['operators', 'the operators'],
    ['version', `a version of the name ${id}`],
    ['follow', `the follow of ${id}`],
    ['mirror', `the mirror of datacenter ${id}`],
    ['root', `the sharded root ${id}`],
    ['tree', id === '' ? 'the tree of files' : `the tree of files of the owner ${id}`],
    ['upload', 'an upload that is not complete'],
    ['superseded', `the replacement by ${id}, which does not have its copies yet`],
    ['owner-superseded', `a replacement of the owner ${id}, whose new content does not have its copies yet`],
    ['owner', `the owner ${id}`],
    ['owner-series', `a version or a follow of the owner ${id}`],
    ['owner-upload', `an upload without a pin of the owner ${id}`],
    ['owner-request', `a pending or failed pin of the owner ${id}`],
    ['owner-leftover', `content that the owner ${id} has removed, and that a peer may still have`],
    ['owner-trash', `the trash of the owner ${id}`],
    ['trash', `the trash, after the removal by ${id}`]
  ])
  return printable(texts.get(holder) ?? `${holder} ${id}`)
}

function layoutClaim(claim: PinClaim): string {
  const { name, mode, replicationFactorMin: min, replicationFactorMax: max, expireAtMs } = claim.pin
  const copies = min < 0 ? 'everywhere' : min === max ? min : `${min} to ${max}`
  const cells = [
    describeClaimant(claim),
    ...(name === '' ? [] : [`Name: ${printable(name)}`]),
    mode === 'direct' ? 'Direct' : 'Recursive',
    ...(claim.holder === 'trash' ? [] : [`Copies: ${copies}`]),
    ...(expireAtMs === undefined ? [] : [`Until: ${layoutSecond(expireAtMs)}`]),
    ...(claim.pin.private === true ? ['Private'] : [])
  ]
  return `    > ${cells.join(' | ')}`
}

export function layoutClaims({ cid, claims, names }: PinClaims): string {
  return [
    claims.length > 0
      ? `${cid} is needed by:`
      : `${cid} has no claim. The cluster keeps it only if it is inside other content, or pinned by another version of its CID.`,
    ...claims.map(layoutClaim),
    ...(claims.some(({ pin }) => pin.protected === true) ? ['It is protected.'] : []),
    ...(names.length > 0 ? [`Names that point to it: ${printable(names.join(', '))}`] : [])
  ].join('\n')
}

/** Limits the requests for a chain of replacements. */
const MAX_REPLACED = 8

/**
 * Returns the pins that a CID has replaced, directly or through other replacements, and whose content is still kept.
 * The newest comes first. A pin names the pin that it has replaced, also while it is in the trash.
 */
export async function replacedBy({ client, signal }: Context, { cid, claims }: PinClaims): Promise<PinClaims[]> {
  const sourceOf = (some: readonly Pick<PinClaim, 'pin'>[]) => some.find(({ pin }) => pin.pinUpdate)?.pin.pinUpdate
  const inTrash = () => Array.fromAsync(client.removedPins({ cids: [cid], signal })).catch(() => [])
  const replaced: PinClaims[] = []
  for (let old = sourceOf(claims.length > 0 ? claims : await inTrash()); old && replaced.length < MAX_REPLACED; ) {
    const found = await client.claims(old, { signal })
    const kept = found.claims.filter(({ holder }) => holder.endsWith('superseded') || holder === 'trash')
    if (kept.length === 0 || old === cid || replaced.some((one) => one.cid === found.cid)) break
    replaced.push({ ...found, claims: kept })
    old = sourceOf(kept)
  }
  return replaced
}

/** Prints each version of a path with the claim of its tree, and with the claims on its own CID. */
async function explainPath(context: Context, path: string): Promise<void> {
  const { client, signal } = context
  const versions = await versionsAt(context, path)
  if (versions.length === 0) throw noVersions(path)
  const { root } = await client.files.status({ signal })
  const ofTree = (await client.claims(root, { signal })).claims.filter(({ holder }) => holder === 'tree')
  for (const version of versions) {
    const own = await client.claims(version.cid, { signal })
    const all = { ...own, claims: [...ofTree, ...own.claims] }
    const layout = (): string => (all.claims.length === 0 ? '' : `\n${layoutClaims(all)}`)
    await context.print(pinClaimsCodec, all, () => layoutVersion(version) + layout())
  }
}

export const command: Command = {
  examples: ['pin why $CID', 'pin why /data/.env'],
  operands: targetOperand,
  run: async (args, context) => {
    const path = treePathOf(args.operands[0])
    if (path !== undefined) return await explainPath(context, path)
    const id = shareIdIn(args.operands[0]!)
    const share = id === undefined ? undefined : await pinOfShare(id, context)
    // With the share's pin in place of its ID, a caller who is no admin can name the content too.
    const target = share === undefined ? args.operands[0] : contentOf(args.operands[0]).replace(id!, share)
    const cid = await context.client.denials.resolve(contentOf(target), { signal: context.signal })
    const own = await context.client.claims(cid, { signal: context.signal })
    const replaced = context.json ? [] : await replacedBy(context, own)
    // The claims on a share keep its content too, and tell who has shared it.
    const ofShare = share === undefined ? [] : (await context.client.claims(share, { signal: context.signal })).claims
    const claims = { ...own, claims: [...ofShare, ...own.claims] }
    const more = replaced.map((old) => `It has replaced ${old.cid}, whose content is still kept.`)
    await context.print(pinClaimsCodec, claims, () => [layoutClaims(claims), ...more].join('\n'))
  }
}
