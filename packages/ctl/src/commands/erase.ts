/** `erase`: removes content from the disks of all peers. `ipfs-cluster-ctl` has no equivalent. */

import { type ErasureReport, erasureReportCodec, type PinClaims, type TreeEntry } from '@quorate/client'
import type { Arguments } from '../arguments.ts'
import { StatusLine } from '../backup/status-line.ts'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { CtlError, exitCodes, isYes } from '../io.ts'
import { counted, printable } from '../layout.ts'
import { hashTimeoutOf, hashTimeoutOption, uncovered } from './deny.ts'
import { findVariants, layoutEntry, showSearch } from './pin-contains.ts'
import { contentOf, layoutVersion, noVersions, readTreeTarget, targetOperand } from './takedown-targets.ts'

/** What the operand stands for. */
interface Target {
  readonly cids: readonly string[]
  readonly path: string | undefined
  /** What the denials record as their path. */
  readonly label: string | undefined
  /** For a path in a tree, one line about each CID. */
  readonly notes: readonly string[]
}

async function readTarget(args: Arguments, context: Context): Promise<Target> {
  const inTree = readTreeTarget(args, context)
  if (inTree === undefined) {
    const content = contentOf(args.operands[0])
    const path = content.startsWith('/') ? content : undefined
    return {
      cids: [await context.client.denials.resolve(content, { signal: context.signal })],
      path,
      label: path,
      notes: []
    }
  }
  const { path, label } = inTree
  // The denied CIDs come too, so that a repeated command shows the progress, and continues after an interruption.
  const denied = await inTree.denied()
  const notes = new Map((await inTree.versions()).map((version) => [version.cid, layoutVersion(version)]))
  for (const cid of denied) if (!notes.has(cid)) notes.set(cid, printable(`${cid} was ${path}, and is denied`))
  if (notes.size === 0) throw noVersions(path)
  return { cids: [...notes.keys()], path, label, notes: [...notes.values()] }
}

/**
 * Shows the pins that contain the content, and asks the user to confirm the erasure unless `--yes` was given.
 *
 * @throws {CtlError} if one of the pins is protected, or the user does not confirm
 */
async function confirm(
  context: Context,
  { notes, path }: Target,
  groups: readonly (readonly string[])[],
  isConfirmed: boolean
): Promise<void> {
  const { io, json } = context
  const cids = groups.flat()
  // With JSON output, write the list to standard error. Otherwise standard output would contain an extra JSON document.
  const shown = json ? { ...io, writeOut: io.writeErr } : io
  for (const note of notes) await shown.writeOut(`${note}\n`)
  for (const group of groups)
    if (group.length > 1) await shown.writeOut(`The same content has these CIDs: ${group.join(', ')}\n`)
  const roots = new Map<string, PinClaims>()
  let fileCount = 0
  for (const cid of cids) {
    const { found, files } = await showSearch({ ...context, io: shown }, cid)
    for (const root of found) roots.set(root.cid, root)
    fileCount += files.length
  }
  const count = [...roots.values()].filter(({ claims }) => claims.some(({ holder }) => holder !== 'tree')).length
  if (fileCount > 0)
    await shown.writeOut(
      'A tree loses only the listed entries. Every other listed pin is removed whole, also a snapshot of a tree.\n'
    )
  const protectedCount = [...roots.values()].filter(({ claims }) => claims.some(({ pin }) => pin.protected)).length
  if (protectedCount > 0)
    throw new CtlError(
      `nothing was erased, because of ${counted(protectedCount, 'protected pin')}. Remove the protection first: quorate-ctl pin unprotect CID`,
      { exitCode: exitCodes.refused }
    )
  if (isConfirmed) return
  if (io.ask === undefined) throw new CtlError('nothing was erased. Without a terminal, add --yes to erase it')
  const pins = count === 0 ? '' : `, and remove ${counted(count, 'pin')} with all claims`
  const files = fileCount === 0 ? '' : `, and delete ${counted(fileCount, 'path')} from trees`
  const what = notes.length === 0 ? cids.join(' and ') : `${counted(groups.length, 'version')} of ${printable(path!)}`
  const answer = await io.ask(`Erase ${what}${pins}${files}? This cannot be undone [y/N] `)
  if (!isYes(answer)) throw new CtlError('nothing was erased')
}

function layoutReport(
  cids: readonly string[],
  { removed, files = [], erasedAt, outstanding, variants }: ErasureReport,
  nameOf: (id: string) => string
) {
  const names = [...new Set(removed.flatMap((root) => root.names))].sort()
  const follows = removed.flatMap(({ claims }) => claims.flatMap(({ holder, id }) => (holder === 'follow' ? id : [])))
  const peers = erasedAt.length + outstanding.length
  return [
    ...(variants?.length ? [`The same content is also denied as ${variants.join(' and ')}`] : []),
    `${cids.join(', ')} ${cids.length > 1 ? 'are' : 'is'} denied. Removed pins: ${removed.filter(({ claims }) => claims.length > 0).length}`,
    ...(files.length > 0 ? ['Removed from trees of files:', ...files.map(layoutEntry)] : []),
    ...(names.length > 0 ? [`These names point to nothing until they are published again: ${names.join(', ')}`] : []),
    ...(follows.length > 0 ? [`These follows have lost their content: ${[...new Set(follows)].join(', ')}`] : []),
    `Erased on ${erasedAt.length} of ${counted(peers, 'peer')}${erasedAt.length > 0 ? ': ' : ''}${erasedAt.map(nameOf).sort().join(', ')}`,
    ...outstanding.map(({ peer, peername, why }) => `Outstanding: ${peername || peer}: ${why}`)
  ]
    .map(printable)
    .join('\n')
}

/** Erases a CID with its variants, and returns the last report with everything that was removed. */
async function eraseOne(
  { client, io, warn }: Context,
  cid: string,
  options: Parameters<Context['client']['denials']['erase']>[1]
): Promise<ErasureReport> {
  const removed: PinClaims[] = []
  const files: TreeEntry[] = []
  let last: ErasureReport | undefined
  {
    using status = new StatusLine(io)
    status.show(() => `erased on ${counted(last?.erasedAt.length ?? 0, 'peer')} so far`)
    for await (last of client.denials.erase(cid, options)) {
      removed.push(...last.removed)
      files.push(...(last.files ?? []))
    }
  }
  if (last?.done !== true) throw new CtlError('the answer of the peer has ended early. Run this command again')
  if (last.variantsError !== undefined) await warn(uncovered(last.variantsError))
  return { ...last, removed, ...(files.length > 0 && { files }) }
}

/** Combines the reports about two versions. A peer is done only if it has erased both. */
function combine(first: ErasureReport, second: ErasureReport): ErasureReport {
  const files = [...(first.files ?? []), ...(second.files ?? [])]
  const outstanding = new Map([...first.outstanding, ...second.outstanding].map((problem) => [problem.peer, problem]))
  return {
    ...first,
    ...second,
    ...(files.length > 0 && { files }),
    removed: [...first.removed, ...second.removed],
    variants: [...(first.variants ?? []), ...(second.variants ?? [])],
    erasedAt: second.erasedAt.filter((peer) => first.erasedAt.includes(peer)),
    outstanding: [...outstanding.values()]
  }
}

export const command: Command = {
  examples: ['erase --reason notice-17 $CID', 'erase --reason leaked /data/.env'],
  operands: targetOperand,
  readsOwner: true,
  options: {
    reason: { type: 'string', describe: 'Why, such as the number of the notice. Only admins see it' },
    'allow-unsearched': {
      type: 'boolean',
      describe: 'Erase even if a protected pin could not be searched, because its holders are down'
    },
    'hash-timeout': hashTimeoutOption('10m'),
    yes: { type: 'boolean', describe: 'Do not ask' }
  },
  run: async (args, context) => {
    const { client, signal } = context
    const hashTimeoutMs = hashTimeoutOf(args)
    const target = await readTarget(args, context)
    const names = new Map(await Array.fromAsync(client.members({ signal }), ({ id, name }) => [id, name] as const))
    const groups: string[][] = []
    let variantsError: string | undefined
    for (const cid of target.cids) {
      if (groups.some((group) => group.includes(cid))) continue
      const { cids: variants, error } = await findVariants(context, cid, hashTimeoutMs)
      if (error !== undefined) await context.warn(uncovered(error))
      variantsError ??= error
      groups.push([cid, ...variants])
    }
    await confirm(context, target, groups, args.flag('yes'))
    const reports: ErasureReport[] = []
    for (const [cid, ...variants] of groups) {
      const options = { reason: args.text('reason'), path: target.label, variants, hashTimeoutMs, signal }
      reports.push(await eraseOne(context, cid!, { ...options, allowUnsearched: args.flag('allow-unsearched') }))
    }
    const whole = { ...reports.reduce(combine), ...(variantsError && { variantsError }) }
    const cids = groups.map(([cid]) => cid!)
    await context.print(erasureReportCodec, whole, (report) => layoutReport(cids, report, (id) => names.get(id) || id))
    if (target.notes.length > 0)
      await context.warn('versions that the tree has not saved stay on the disks until you run: quorate-ctl ipfs gc')
    if (whole.outstanding.length > 0)
      throw new CtlError(
        `the content may still be on ${counted(whole.outstanding.length, 'peer')}. Run this command again to see the present state`,
        { exitCode: exitCodes.incomplete }
      )
    // Content that was gone already has no variants to find, so only the run that has removed it fails.
    if (whole.variantsError !== undefined && whole.removed.length + (whole.files?.length ?? 0) > 0)
      throw new CtlError('the same content may remain under other CIDs', { exitCode: exitCodes.incomplete })
  }
}
