/**
 * Where the proxy's `files` commands are meant to differ from those of Kubo. docs/reference/compatibility.md links to
 * this list. Each entry says to which steps it applies, and what `files.scaled.e2e.ts` then demands instead of equal trees.
 */

import { posix } from 'node:path'
import { isOn, optionOf } from './outcomes.ts'
import type { Call, Json } from './rpc.ts'

export interface Step {
  readonly call: Call
  /** The path that the step changes, cleaned and without a trailing slash. */
  readonly target: string
  /** Kubo's `files/stat` of `target` before the step. Undefined if it did not exist. */
  readonly before: Json | undefined
  /** Kubo's error, if the step has failed there. */
  readonly error: string | undefined
}

export interface FilesDifference {
  readonly reason: string
  readonly applies: (step: Step) => boolean
  /** The proxy fails with an error that contains this text, and changes nothing. */
  readonly refusal?: string
  /** The proxy succeeds although Kubo reports an error. Without `fields`, the trees are equal afterwards. */
  readonly succeeds?: true
  /**
   * The trees differ only in the entry at `target`, and only in these fields of its `files/stat`. A file has the same
   * bytes as in Kubo, unless `Size` is listed. It always has the bytes that `bytesAfter` returns.
   */
  readonly fields?: readonly string[]
}

export const cleaned = (path: string): string => posix.normalize(`/${path}`).replace(/(.)\/$/, '$1')

/** `files/flush` resolves `.` and `..` like the other commands. Kubo's does not, so it gets the cleaned path. */
export const callForKubo = (call: Call): Call =>
  call.command === 'files/flush' ? { ...call, args: call.args!.map(cleaned) } : call

/** The bytes that a file must have after a successful step. */
export function bytesAfter(call: Call, before: Buffer): Buffer {
  if (call.command !== 'files/write') return before
  const data = Buffer.from(call.parts![0]!.content!).subarray(
    0,
    Number(optionOf(call, 'count') ?? Number.POSITIVE_INFINITY)
  )
  const [kept, offset] = [isOn(call, 'truncate|t') ? Buffer.alloc(0) : before, Number(optionOf(call, 'offset') ?? 0)]
  const bytes = Buffer.concat([kept], Math.max(kept.length, offset + data.length))
  data.copy(bytes, offset)
  return bytes
}

const LAYOUT = ['Hash', 'CumulativeSize', 'Blocks']
const TIME = ['Hash', 'CumulativeSize', 'Mtime', 'MtimeNsecs']
const has = ({ call, error }: Step, ...names: string[]): boolean =>
  error === undefined && names.some((name) => call.command === `files/${name}`)

/** A destination that ends with a slash gets the name of the source. */
const destinationOf = ({ call, target }: Step): string =>
  cleaned(call.args![1]!.replace(/\/$/, () => `/${posix.basename(target)}`))

export const FILES_DIFFERENCES: readonly FilesDifference[] = [
  {
    reason: 'A write at an offset, or over a part of a file, may arrange the blocks in another way.',
    applies: (step) =>
      has(step, 'write') &&
      (Number(optionOf(step.call, 'offset') ?? 0) > 0 ||
        (!isOn(step.call, 'truncate|t') && Number(step.before?.Size) > 0)),
    fields: LAYOUT
  },
  {
    reason: 'A replaced file gets the CID of a new one. Kubo keeps its CID version, and leaves an empty chunk in it.',
    applies: (step) => has(step, 'write') && isOn(step.call, 'truncate|t') && step.before !== undefined,
    fields: LAYOUT
  },
  {
    reason: 'touch without a time, and a write to a file that has a time, use the clock. In Kubo, only some writes do.',
    applies: (step) =>
      (has(step, 'touch') && optionOf(step.call, 'mtime') === undefined) ||
      (has(step, 'write') && step.before?.Mtime !== undefined),
    fields: TIME
  },
  {
    reason: 'chmod and touch keep the content and the CID version of a file, as in Kubo 0.42. Kubo 0.40 loses both.',
    applies: (step) =>
      has(step, 'chmod', 'touch') &&
      step.before?.Type === 'file' &&
      (Number(step.before.Blocks) > 0 || !/^(?:Qm|bafk)/.test(String(step.before.Hash))),
    fields: [...LAYOUT, 'Size']
  },
  {
    reason: 'mv refuses to move a folder into itself. Kubo deletes the folder.',
    applies: (step) =>
      step.call.command === 'files/mv' &&
      (step.error?.includes('cannot flush') ?? true) &&
      step.before?.Type === 'directory' &&
      `${destinationOf(step)}/`.startsWith(`${step.target}/`),
    refusal: 'into itself'
  },
  {
    reason: 'A file that is inlined in its CID gets a hashed CID when it is changed.',
    applies: (step) => has(step, 'write') && /^baf(?:ya|kq)/.test(String(step.before?.Hash)),
    fields: LAYOUT
  },
  {
    reason: 'Such a file can also grow beyond what fits into a CID. Kubo fails.',
    applies: ({ call, error = '' }) => call.command === 'files/write' && error.startsWith('digest too large: identity'),
    succeeds: true,
    fields: [...LAYOUT, 'Size']
  },
  {
    reason: 'A write that extends a file of one DAG-PB block keeps the bytes of that block. Kubo loses them.',
    applies: (step) => {
      const { Hash, Blocks, Size = 0 } = step.before ?? {}
      const isInRoot = Blocks === 0 && Number(Size) > 0 && !String(Hash).startsWith('bafk')
      return (
        has(step, 'write') &&
        isInRoot &&
        !isOn(step.call, 'truncate|t') &&
        bytesAfter(step.call, Buffer.alloc(0)).length > Number(Size)
      )
    },
    fields: [...LAYOUT, 'Size']
  },
  {
    reason: 'A symbolic link can be copied and flushed. Kubo copies it too, but then reports an error.',
    applies: ({ call, error }) =>
      /^files\/(?:cp|flush)$/.test(call.command) && error?.endsWith('symlinks not yet supported') === true,
    succeeds: true
  },
  {
    reason: 'If the parent of a new entry is itself a file, the error says so. Kubo says that the file exists.',
    applies: ({ call, error }) =>
      /^files\/(?:cp|write)$/.test(call.command) && error === 'file already exists' && optionOf(call, 'count') !== '-1',
    refusal: 'is not a directory'
  },
  {
    reason: 'If both the path and the count of a write are wrong, the error is about the count.',
    applies: ({ call, error = '' }) =>
      call.command === 'files/write' && optionOf(call, 'count') === '-1' && /exist|not a file/.test(error),
    refusal: 'negative byte count'
  },
  {
    reason: 'If add --to-files gets several entries for one wrong path, the error is about their number.',
    applies: ({ call, error = '' }) =>
      call.command === 'add' &&
      call.parts!.filter(({ path }) => !path.includes('/')).length > 1 &&
      /^\/.*[^/]$/s.test(optionOf(call, 'to-files')!) &&
      /exist|already/.test(error),
    refusal: 'only one entry can be copied'
  }
]
