/** `erase`: removes content from the disks of all peers. `ipfs-cluster-ctl` has no equivalent. */

import { type ErasureReport, erasureReportCodec, type PinClaims, type TreeEntry } from '@quorate/client'
import { StatusLine } from '../backup/status-line.ts'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { CtlError, exitCodes, isYes } from '../io.ts'
import { counted, printable } from '../layout.ts'
import { contentOf, hashTimeoutOf, hashTimeoutOption, uncovered } from './deny.ts'
import { findVariants, layoutEntry, showSearch } from './pin-contains.ts'

/**
 * Shows the pins that contain the content, and asks the user to confirm the erasure unless `--yes` was given.
 *
 * @throws {CtlError} if one of the pins is protected, or the user does not confirm
 */
async function confirm(context: Context, cids: readonly string[], isConfirmed: boolean): Promise<void> {
  const { io, json } = context
  // With JSON output, write the list to standard error. Otherwise standard output would contain an extra JSON document.
  const shown = json ? { ...io, writeOut: io.writeErr } : io
  if (cids.length > 1) await shown.writeOut(`The same content has these CIDs: ${cids.join(', ')}\n`)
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
  const answer = await io.ask(`Erase ${cids.join(' and ')}${pins}${files}? This cannot be undone [y/N] `)
  if (!isYes(answer)) throw new CtlError('nothing was erased')
}

function layoutReport(
  cid: string,
  { removed, files = [], erasedAt, outstanding, variants }: ErasureReport,
  nameOf: (id: string) => string
) {
  const names = [...new Set(removed.flatMap((root) => root.names))].sort()
  const follows = removed.flatMap(({ claims }) => claims.flatMap(({ holder, id }) => (holder === 'follow' ? id : [])))
  const peers = erasedAt.length + outstanding.length
  return [
    ...(variants?.length ? [`The same content is also denied as ${variants.join(' and ')}`] : []),
    `${cid} is denied. Removed pins: ${removed.filter(({ claims }) => claims.length > 0).length}`,
    ...(files.length > 0 ? ['Removed from trees of files:', ...files.map(layoutEntry)] : []),
    ...(names.length > 0 ? [`These names point to nothing until they are published again: ${names.join(', ')}`] : []),
    ...(follows.length > 0 ? [`These follows have lost their content: ${[...new Set(follows)].join(', ')}`] : []),
    `Erased on ${erasedAt.length} of ${counted(peers, 'peer')}${erasedAt.length > 0 ? ': ' : ''}${erasedAt.map(nameOf).sort().join(', ')}`,
    ...outstanding.map(({ peer, peername, why }) => `Outstanding: ${peername || peer}: ${why}`),
    ...(outstanding.length > 0 ? ['Run this command again to see the present state.'] : [])
  ]
    .map(printable)
    .join('\n')
}

export const command: Command = {
  examples: ['erase --reason notice-17 $CID'],
  operands: { usage: '<CID|path|URL>', min: 1, max: 1 },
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
    const content = contentOf(args.operands[0])
    const path = content.startsWith('/') ? content : undefined
    const cid = path === undefined ? content : await client.denials.resolve(path, { signal })
    const names = new Map(await Array.fromAsync(client.members({ signal }), ({ id, name }) => [id, name] as const))
    const { cids: variants, error } = await findVariants(context, cid, hashTimeoutMs)
    if (error !== undefined) await context.warn(uncovered(error))
    await confirm(context, [cid, ...variants], args.flag('yes'))
    const removed: PinClaims[] = []
    const files: TreeEntry[] = []
    let last: ErasureReport | undefined
    {
      using status = new StatusLine(context.io)
      status.show(() => `erased on ${counted(last?.erasedAt.length ?? 0, 'peer')} so far`)
      const options = {
        reason: args.text('reason'),
        path,
        variants,
        hashTimeoutMs,
        allowUnsearched: args.flag('allow-unsearched'),
        signal
      }
      for await (last of client.denials.erase(cid, options)) {
        removed.push(...last.removed)
        files.push(...(last.files ?? []))
      }
    }
    if (last?.done !== true) throw new CtlError('the answer of the peer has ended early. Run this command again')
    if (last.variantsError !== undefined) await context.warn(uncovered(last.variantsError))
    const whole = { ...last, removed, ...(files.length > 0 && { files }), ...(error && { variantsError: error }) }
    await context.print(erasureReportCodec, whole, (report) => layoutReport(cid, report, (id) => names.get(id) || id))
  }
}
