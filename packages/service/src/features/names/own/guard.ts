/**
 * Wraps the operations on the cluster's own names before the HTTP APIs get them. On a peer that must not change the
 * cluster, the wrapper refuses to change names, to sign with their keys and to export keys.
 */

import type { OwnNames } from '@quorate/ports'
import { guardWrites } from '../../../api/operations/guard-writes.ts'
import type { NameContents } from './name-content.ts'

export function guardNames(
  names: OwnNames,
  contents: Pick<NameContents, 'describe'>,
  refuseIfReadOnly: () => void
): OwnNames {
  return {
    async list({ withContent = false, ...call } = {}) {
      const listed = await names.list(call)
      return withContent ? await contents.describe(listed, call) : listed
    },
    ...guardWrites(names, refuseIfReadOnly, {
      // `saved` is not guarded, because a server must be able to make backups in follower mode too.
      reads: ['get', 'publicKey', 'saved'],
      // Exporting counts as a write, because the exported key can be used to change the name.
      writes: ['sign', 'create', 'publish', 'rename', 'remove', 'importKey', 'restore', 'exportKey']
    })
  }
}
