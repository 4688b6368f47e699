/**
 * Makes this process kill itself with SIGKILL in the middle of some background work of the store. Used by `churn-until-killed.ts`.
 *
 * It watches the calls that change files or the index, and kills at a moment such as `after rename`. Only the calls of that work count, and the appends
 * to a pack that it waits for. So the kill falls into the work on any machine, however slow.
 */

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { BlockIndex } from '../../../src/embedded/store/block-index.ts'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { DiskIo } from '../../../src/embedded/store/disk-io.ts'
import { PackBuffer } from '../../../src/embedded/store/pack-buffer.ts'
import { PackWriter } from '../../../src/embedded/store/pack-writer.ts'

export interface Call {
  readonly name: string
  readonly args: readonly unknown[]
  /** With the callers that await it. */
  readonly stack: string
}

export interface KillPoints {
  /** Whether the work makes this call. */
  isOfWork(call: Call): boolean
  /** The count begins with a call of the work for which this is true, and waits for another after each deleted file. */
  isFirst(call: Call): boolean
  /** Called before that call. */
  onFirst(): void
  /** `before`, `after` or, for `writeSync`, `halfway through`, and the name of a call. */
  readonly moment: string
  /** The kill comes when the moment is reached for this time. */
  readonly count: number
  /** Called directly before the kill. */
  onKill(): void
}

const WATCHED: readonly (readonly [owner: object, names: readonly string[]])[] = [
  [fs, ['writeSync', 'unlinkSync']],
  [fs.promises, ['rename']],
  [DiskIo.prototype, ['open']],
  [BlockIndex.prototype, ['write']],
  [BlockStore.prototype, ['commit']],
  [PackWriter.prototype, ['append']],
  [PackBuffer.prototype, ['add']]
]

export function killAt(points: KillPoints): void {
  Error.stackTraceLimit = 30
  let hasBegun = false
  let count = 0
  /** The calls of the work that have not ended. */
  let running = 0
  const reach = (moment: string, lastAct?: () => void): void => {
    if (running === 0 || moment !== points.moment || ++count !== points.count) return
    lastAct?.()
    points.onKill()
    process.kill(process.pid, 'SIGKILL')
  }
  const watch = (call: Call, original: (args: readonly unknown[]) => unknown): unknown => {
    const isOwn = points.isOfWork(call)
    if (isOwn && !hasBegun && points.isFirst(call)) {
      hasBegun = true
      points.onFirst()
    }
    if (!hasBegun || !(isOwn || call.name === 'append')) return original(call.args)
    const end = (): void => {
      reach(`after ${call.name}`)
      if (isOwn) running--
      if (call.name === 'unlinkSync') hasBegun = false
    }
    if (isOwn) running++
    reach(`before ${call.name}`)
    reach(`halfway through ${call.name}`, () => original(call.args.with(3, Number(call.args[3]) >> 1)))
    let result: unknown
    try {
      result = original(call.args)
      return result instanceof Promise ? result.finally(end) : result
    } finally {
      if (!(result instanceof Promise)) end()
    }
  }
  for (const [owner, names] of WATCHED) {
    for (const name of names) {
      const original = Reflect.get(owner, name) as (...args: unknown[]) => unknown
      Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
        return watch({ name, args, stack: new Error().stack ?? '' }, (used) => Reflect.apply(original, this, used))
      })
    }
  }
  syncBuiltinESMExports()
}
