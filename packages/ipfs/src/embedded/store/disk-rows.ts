/** Shows each disk as a row in the list of the node's background work. Called by `node.ts`. */

import type { WorkerStatus } from '@quorate/base'
import type { DiskStatus } from '../../connector.ts'

const MB = 1_000_000

export function diskRow({ folder, state, usedBytes, capacityBytes, detail }: DiskStatus): WorkerStatus {
  const total = Number.isFinite(capacityBytes) ? { total: Math.round(capacityBytes / MB) } : {}
  const healthy = state === 'draining' ? 'working' : 'idle'
  return {
    name: `disk ${folder}`,
    state: detail === '' ? healthy : 'failing',
    detail: detail === '' ? state : `${state}: ${detail}`,
    ...(state !== 'missing' && { progress: { done: Math.ceil(usedBytes / MB), ...total, unit: 'MB used' } })
  }
}
