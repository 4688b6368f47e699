/** The cluster's own names as the endpoints get them: a peer that must not change the cluster only lists them. */

import type { OwnNames } from '@quorate/ports'
import type { NameContents } from './name-content.ts'

export function guardNames(
  names: OwnNames,
  contents: Pick<NameContents, 'describe'>,
  refuseFollower: () => void
): OwnNames {
  const guarded = async <T>(call: () => Promise<T>): Promise<T> => {
    refuseFollower()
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
    // The holder of a key can change its name.
    exportKey: (...call) => guarded(() => names.exportKey(...call)),
    // A server makes its backups also in follower mode.
    saved: (...call) => names.saved(...call)
  }
}
