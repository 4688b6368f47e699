/** Defines the command that changes the locks of a tree (`lock-table.ts`), and the record in which they are stored. */

import { ByteReader, MalformedError } from '@quorate/base'
import type { LockRequest } from '@quorate/ports'
import * as codec from '../codec.ts'
import { LOCKS_PREFIX } from '../store/state-store.ts'
import { strictFlag, treeId } from './stored-tree.ts'

export type LockChange = Exclude<LockRequest, { readonly op: 'list' }>

const named = { token: codec.string, path: codec.string }
const lockFields = {
  ...named,
  isDeep: strictFlag,
  isShared: strictFlag,
  owner: codec.string,
  issuer: codec.optional(codec.string, strictFlag)
}
const storedLock = codec.struct({ ...lockFields, untilMs: codec.varint })
export type StoredLock = codec.Value<typeof storedLock>

/** The position in this list is stored in the log, so add new entries last. */
const CHANGES: readonly (readonly [LockChange['op'], codec.Codec<object>])[] = [
  ['take', codec.struct({ lock: codec.struct({ ...lockFields, seconds: codec.varint }) })],
  ['renew', codec.struct({ ...named, seconds: codec.varint })],
  ['release', codec.struct(named)],
  ['drop', codec.struct({ path: codec.string })]
]

const lockChange: codec.Codec<LockChange> = {
  write(writer, change) {
    const at = CHANGES.findIndex(([op]) => op === change.op)
    CHANGES[at]![1].write(writer.u8(at), change)
  },
  read(reader) {
    const at = reader.u8()
    const [op, fields] = CHANGES[at] ?? []
    if (fields === undefined) throw new MalformedError(`a change of locks has the kind ${at}`)
    return { op, ...fields.read(reader) } as LockChange
  }
}

export const lockCommands = {
  /** The state has no clock, so the leader adds the cluster's time. Needs `LOCKS_LEVEL`. */
  'tree-lock': codec.struct({ tree: treeId, nowMs: codec.varint, change: lockChange })
}

const storedLocks = codec.struct({ id: treeId, locks: codec.list(storedLock, 7) })

export const locksKey = (id: string): string => `${LOCKS_PREFIX}${id}/`

export const encodeLocks = (id: string, locks: readonly StoredLock[]): Uint8Array =>
  codec.encode(storedLocks, { id, locks })

/** @throws {MalformedError} */
export const decodeLocks = (record: Uint8Array) => codec.decode(storedLocks, new ByteReader(record))
