/**
 * Judges a history of requests to one tree. Each path is a register for `linearizability.ts`. A file is deleted by
 * moving it to a path of its own, so the final tree shows which moves have happened, and which value each one took.
 */

import { type Action, checkRegister, type Operation } from './linearizability.ts'

export interface TreeCall {
  readonly id: number
  /** A write stores `writtenBy(id)`, and a move goes to `takenBy(id)`. */
  readonly kind: 'write' | 'move' | 'read'
  readonly path: string
  /** Positions in the order of all requests and answers. */
  readonly invokedAt: number
  readonly returnedAt: number
  /** After `missing` and `refused`, nothing has changed. After `unknown`, the change may happen at any later time. */
  readonly outcome: 'ok' | 'missing' | 'refused' | 'unknown'
  /** What a read has returned. */
  readonly value?: string | undefined
}

export const writtenBy = (id: number): string => `value ${id}`
export const takenBy = (id: number): string => `/taken/${id}`

/**
 * @param files - the content of each file of the tree, after all requests
 * @returns a sentence for each thing that no order of the requests explains
 */
export function judgeTreeHistory(calls: readonly TreeCall[], files: ReadonlyMap<string, string>): string[] {
  const problems: string[] = []
  const end = calls.reduce((last, { returnedAt }) => Math.max(last, returnedAt), 0) + 1
  for (const [path, own] of Map.groupBy(calls, (call) => call.path)) {
    const last: Action = { kind: 'read', value: files.get(path) }
    const operations: Operation[] = [{ id: -1, action: last, invokedAt: end + 1, returnedAt: end + 2 }]
    for (const { id, kind, invokedAt, returnedAt, outcome, value } of own) {
      const add = (action: Action, ifUnknown?: number) =>
        operations.push({ id, action, invokedAt, returnedAt: outcome === 'unknown' ? ifUnknown : returnedAt })
      const removed = files.get(takenBy(id))
      if (kind === 'move' && outcome !== 'unknown' && (outcome === 'ok') !== (removed !== undefined))
        problems.push(`the move ${id} of ${path} was answered with "${outcome}", which the final tree contradicts`)
      else if (outcome === 'missing') add({ kind: 'read', value: undefined })
      else if (kind === 'read' && outcome === 'ok') add({ kind, value })
      else if (kind === 'write' && outcome !== 'refused') add({ kind, value: writtenBy(id) })
      else if (kind === 'move' && removed !== undefined) add({ kind: 'delete', removed }, end)
    }
    const verdict = checkRegister(operations)
    if (!verdict.linearizable)
      problems.push(
        `${path}: ${JSON.stringify(verdict.operation)} is impossible after ${JSON.stringify(verdict.possible)}`
      )
  }
  return problems
}
