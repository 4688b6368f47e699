/** `pin unexplained`: lists, adopts or releases the pins on the peers for which the cluster has no reason. */

import { slicesOf } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { maxTrashCids, parseCid, type UnexplainedRow, unexplainedRowCodec } from '@quorate/client'
import { parseOption } from '../arguments.ts'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { CtlError, exitCodes, QuietExit } from '../io.ts'
import { printable } from '../layout.ts'

const layoutRow = ({ peer, peername, pin }: UnexplainedRow): string =>
  `${pin!.cid} | ${printable(peername || peer)} | ${pin!.mode} | ${pin!.bytes > 0 ? formatBytes(pin!.bytes) : 'size unknown'}`

/** Pins each CID on the peers that have it. The cluster may have forgotten that it was private, but they have not. */
async function adopt({ client, signal }: Context, rows: readonly UnexplainedRow[]): Promise<void> {
  for (const [cid, same] of Map.groupBy(rows, ({ pin }) => pin!.cid)) {
    const mode = same.some(({ pin }) => pin!.mode === 'recursive') ? 'recursive' : 'direct'
    const privacy = same.some(({ pin }) => pin!.private) && { private: true }
    await client.pin(
      cid,
      { name: 'adopted', mode, ...privacy, userAllocations: same.map(({ peer }) => peer) },
      { signal }
    )
  }
}

/** Returns the rows that were released. A pin that has got a reason meanwhile stays. */
async function release({ client, signal }: Context, rows: readonly UnexplainedRow[]): Promise<UnexplainedRow[]> {
  const released: UnexplainedRow[] = []
  for (const [peer, own] of Map.groupBy(rows, (row) => row.peer))
    for (const some of slicesOf(own, maxTrashCids)) {
      const asked = some.map(({ pin }) => pin!.cid)
      const cids = await client.releaseUnexplained(peer, asked, { signal })
      released.push(...some.filter(({ pin }) => cids.includes(pin!.cid)))
    }
  return released
}

export const command: Command = {
  examples: ['pin unexplained', 'pin unexplained --adopt $CID', 'pin unexplained --release --all'],
  operands: { usage: '[CID…]', min: 0, max: Number.POSITIVE_INFINITY },
  options: {
    adopt: { type: 'boolean', describe: 'Make them pins of the cluster, with the name "adopted"' },
    release: { type: 'boolean', describe: 'Unpin them, so that a garbage collection deletes their content' },
    all: { type: 'boolean', describe: 'With --adopt or --release: take every unexplained pin' }
  },
  async run(args, context) {
    const cids = new Set(args.operands.map((cid) => parseOption('CID', cid, parseCid)))
    const [adopts, releases] = [args.flag('adopt'), args.flag('release')]
    if (adopts && releases) throw new CtlError('use either --adopt or --release')
    if (args.flag('all') ? cids.size > 0 : (adopts || releases) && cids.size === 0)
      throw new CtlError('give either CIDs or --all')
    const all = await Array.fromAsync(context.client.unexplainedPins({ signal: context.signal }))
    const found = all.filter(({ pin }) => pin !== undefined && (cids.size === 0 || cids.has(pin.cid)))
    if (adopts) await adopt(context, found)
    const rows = releases ? await release(context, found) : found
    await context.printEach(unexplainedRowCodec, rows, layoutRow)
    for (const { pin } of rows) cids.delete(pin!.cid)
    const problems = [
      ...all.flatMap(({ peer, peername, error }) => (error ? `${peername || peer} was not checked: ${error}` : [])),
      ...Array.from(cids, (cid) => `${cid} is not an unexplained pin`)
    ]
    for (const problem of problems) await context.warn(problem)
    if (problems.length > 0) throw new QuietExit(exitCodes.refused)
  }
}
