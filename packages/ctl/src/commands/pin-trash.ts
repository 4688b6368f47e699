/**
 * `pin restore`, `pin purge` and `pin ls --removed`: the commands for the trash, which lists removed pins so that they
 * can be restored. `ipfs-cluster-ctl` has no equivalent.
 */

import {
  maxTrashCids,
  parseCid,
  type RemovedPin,
  removedPinCodec,
  type TrashOutcome,
  type TrashSelection,
  trashOutcomeCodec
} from '@quorate/client'
import { type Arguments, parseOption } from '../arguments.ts'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { CtlError, exitCodes, QuietExit } from '../io.ts'
import { counted, layoutSecond, printable } from '../layout.ts'
import { parseMoment } from '../moments.ts'
import { listView, relative } from '../views.ts'

export const selectionFlags = {
  since: {
    type: 'string',
    describe: 'Only pins removed since then: a duration such as 2h or 3d, or a local time such as "2026-01-31 14:00"'
  },
  by: { type: 'string', describe: 'Only pins removed by this user, token or address, as "pin ls --removed" shows it' }
} as const

/**
 * Parses the value of `--since`, which is a duration or a time in the past. A time without a time zone is local time.
 *
 * @throws {SyntaxError} if the text is invalid or the time is in the future
 */
export function parseSince(text: string, nowMs: number): number {
  const sinceMs = parseMoment(text, nowMs)
  if (sinceMs > nowMs) throw new SyntaxError(`${JSON.stringify(text)} is in the future`)
  return Math.max(0, Math.floor(sinceMs))
}

/**
 * Converts the arguments into one selection of removed pins per request. A long list of CIDs is split, because a
 * request can contain at most `maxTrashCids` of them.
 */
function selectionsOf(args: Arguments): readonly TrashSelection[] {
  if (args.has('by') && args.text('by') === '') throw new CtlError('option --by must not be empty')
  const conditions = {
    sinceMs: args.has('since') ? args.parsed('since', (text) => parseSince(text, Date.now())) : undefined,
    by: args.has('by') ? args.text('by') : undefined,
    all: args.flag('all')
  }
  const cids = [...new Set(args.operands.map((cid) => parseOption('CID', cid, parseCid)))]
  return Array.from({ length: Math.max(1, Math.ceil(cids.length / maxTrashCids)) }, (_none, at) => ({
    ...conditions,
    cids: cids.slice(at * maxTrashCids, (at + 1) * maxTrashCids)
  }))
}

/**
 * Returns the selections for a command that changes the trash.
 *
 * @throws {CtlError} unless the arguments contain either `--all` or a condition (CIDs, `--since` or `--by`), but not
 *   both
 */
function changedBy(args: Arguments, verb: string): readonly TrashSelection[] {
  const hasCondition = args.operands.length > 0 || args.has('since') || args.has('by')
  if (hasCondition === args.flag('all'))
    throw new CtlError(`say which pins to ${verb}: either CIDs, --since or --by, or --all`)
  return selectionsOf(args)
}

function layoutRemoved({ pin, removedAtMs, by, keptUntilMs = 0 }: RemovedPin): string {
  const kept = keptUntilMs > Date.now() ? ` | Content kept until: ${layoutSecond(keptUntilMs)}` : ''
  return printable(`${pin.cid} | ${pin.name} | Removed: ${layoutSecond(removedAtMs)} | By: ${by}${kept}`)
}

const contentTexts = {
  present: 'restored',
  collected: 'restored, but its content has been collected',
  unknown: 'restored, but it is not known whether its content has been collected'
} as const

function layoutRestored({ cid, name, content, hadExpired, error }: TrashOutcome): string {
  const outcome = error === '' ? contentTexts[content] : `not restored: ${error}`
  return printable(`${cid} | ${name} | ${outcome}${hadExpired ? ' | It had expired, and has no expiry any more' : ''}`)
}

const printRemoved = listView(removedPinCodec, layoutRemoved, {
  columns: [
    { title: 'CID', cell: ({ pin }) => pin.cid },
    { title: 'NAME', cell: ({ pin }) => pin.name, fit: 'wrapped' },
    { title: 'REMOVED', cell: ({ removedAtMs }) => relative(removedAtMs) },
    { title: 'BY', cell: ({ by }) => by },
    { title: 'KEPT UNTIL', cell: ({ keptUntilMs = 0 }) => (keptUntilMs > Date.now() ? relative(keptUntilMs) : '') }
  ]
})

export async function listRemoved(args: Arguments, context: Context): Promise<void> {
  const selection = { ...selectionsOf(args)[0], signal: context.signal }
  const count = await printRemoved(context, context.client.removedPins(selection))
  if (count === 0 && args.operands.length > 0) throw new CtlError(`${args.operands[0]} is not in the trash`)
}

const operands = { usage: '[CID…]', min: 0, max: Number.POSITIVE_INFINITY }

export const pinRestore: Command = {
  examples: ['pin restore $CID', 'pin restore --since 2h'],
  options: { ...selectionFlags, all: { type: 'boolean', describe: 'Restore every pin in the trash' } },
  operands,
  run: async (args, context) => {
    const { client, signal, io } = context
    const counts = { present: 0, collected: 0, unknown: 0, failed: 0 }
    for (const selection of changedBy(args, 'restore')) {
      for await (const restored of client.restorePins({ ...selection, signal })) {
        counts[restored.error === '' ? restored.content : 'failed']++
        await context.print(trashOutcomeCodec, restored, layoutRestored)
      }
    }
    const { present, collected, unknown, failed } = counts
    if (present + collected + unknown + failed === 0) throw new CtlError('no pin in the trash matches')
    await io.writeErr(`${counted(present + collected + unknown, 'pin')} restored\n`)
    if (unknown > 0)
      await context.warn(
        `the content of ${counted(unknown, 'pin')} could not be checked. "quorate-ctl status" shows whether it is pinned`
      )
    const problems = [
      failed > 0 && `${counted(failed, 'pin')} could not be restored`,
      collected > 0 &&
        `the content of ${counted(collected, 'pin')} has been collected: no peer has all blocks. Add it again, or restore it from a backup`
    ].filter((problem) => problem !== false)
    if (problems.length > 0) throw new CtlError(problems.join(', and '))
    if (unknown > 0) throw new QuietExit(exitCodes.incomplete)
  }
}

export const pinPurge: Command = {
  examples: ['pin purge $CID'],
  options: { ...selectionFlags, all: { type: 'boolean', describe: 'Empty the trash' } },
  operands,
  run: async (args, context) => {
    const { client, signal, io } = context
    const unseen = new Set<string>()
    let count = 0
    for (const selection of changedBy(args, 'purge')) {
      for (const cid of selection.cids) unseen.add(cid)
      for await (const removed of client.purgePins({ ...selection, signal })) {
        count++
        unseen.delete(removed.pin.cid)
        await context.print(removedPinCodec, removed, ({ pin }) => printable(`${pin.cid} | ${pin.name} | purged`))
      }
    }
    await io.writeErr(`${counted(count, 'pin')} purged${count > 0 ? '. "quorate-ctl ipfs gc" frees the space' : ''}\n`)
    if (unseen.size > 0) throw new CtlError(`no pin in the trash matches ${[...unseen].join(', ')}`)
  }
}
