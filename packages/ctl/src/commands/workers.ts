/** `workers`: lists the peer's background tasks. `ipfs-cluster-ctl` has no equivalent. */

import { ApiError, type WorkerStatus, workerCodec } from '@quorate/client'
import type { Command } from '../command.ts'
import { printColumns } from '../consul.ts'
import { layoutRelativeTime } from '../layout.ts'

const TOO_OLD =
  'this peer does not list its workers: that needs Quorate 0.4.0 or later. `quorate-ctl id` shows its version'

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
    const found = await Array.fromAsync(context.client.workers({ signal: context.signal })).catch((cause: unknown) => {
      if (cause instanceof ApiError && cause.code === 'route-not-found')
        throw new ApiError(cause.code, TOO_OLD, { cause })
      throw cause
    })
    const header = ['Worker', 'State', 'Progress', 'Finished', 'Detail', 'Last error']
    await printColumns(context, workerCodec, found, header, row)
  }
}
