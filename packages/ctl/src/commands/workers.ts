/** `workers`: lists the peer's background tasks. `ipfs-cluster-ctl` has no equivalent. */

import { type WorkerStatus, workerCodec } from '@quorate/client'
import type { Command } from '../command.ts'
import { printColumns } from '../consul.ts'
import { layoutRelativeTime } from '../layout.ts'

function row({ name, state, detail, progress, finishedAtMs, lastError }: WorkerStatus): string[] {
  const ago = (ms: number): string => layoutRelativeTime(ms, Date.now())
  const total = progress?.total === undefined ? '' : ` of ${progress.total}`
  return [
    name,
    state,
    progress === undefined ? '-' : `${progress.done}${total} ${progress.unit}`,
    finishedAtMs === undefined ? '-' : ago(finishedAtMs),
    detail || '-',
    lastError === undefined ? '-' : `${ago(lastError.atMs)}: ${lastError.message}`
  ]
}

export const command: Command = {
  examples: ['workers'],
  run: async (_args, context) => {
    const found = await Array.fromAsync(context.client.workers({ signal: context.signal }))
    const header = ['Worker', 'State', 'Progress', 'Finished', 'Detail', 'Last error']
    await printColumns(context, workerCodec, found, header, row)
  }
}
