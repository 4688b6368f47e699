/**
 * Wraps the operations on the cluster's own names before the HTTP APIs get them. On a peer that must not change the
 * cluster, the wrapper refuses to change names, to sign with their keys and to export keys.
 */

import type { OwnNames } from '@quorate/ports'
import type { NameContents } from './name-content.ts'

export function guardNames(
  names: OwnNames,
  contents: Pick<NameContents, 'describe'>,
  refuseIfReadOnly: () => void
): OwnNames {
  const guarded = async <T>(call: () => Promise<T>): Promise<T> => {
    refuseIfReadOnly()
    return await call()
  }
  return {
    async list({ withContent = false, ...call } = {}) {
      const listed = await names.list(call)
      return withContent ? await contents.describe(listed, call) : listed
    },
    get: (...call) => names.get(...call),
    publicKey: (...call) => names.publicKey(...call),
    sign: (...call) => guarded(() => names.sign(...call)),
    create: (...call) => guarded(() => names.create(...call)),
    publish: (...call) => guarded(() => names.publish(...call)),
    rename: (...call) => guarded(() => names.rename(...call)),
    remove: (...call) => guarded(() => names.remove(...call)),
    importKey: (...call) => guarded(() => names.importKey(...call)),
    restore: (...call) => guarded(() => names.restore(...call)),
    // Exporting counts as a write, because whoever has the key can change the name.
    exportKey: (...call) => guarded(() => names.exportKey(...call)),
    // This is not guarded, because a server must be able to make backups in follower mode too.
    saved: (...call) => names.saved(...call)
  }
}
