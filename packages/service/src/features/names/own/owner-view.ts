/** The names as one owner sees them. They are stored with the label `<owner>/<label>`, and a server finds `<owner>/<key>` only among that owner's. */

import { ApiError, BadRequestError } from '@quorate/client/api'
import { checkPlainLabel, type OwnName, type OwnNames, ownerIn, withOwner, withoutOwner } from '@quorate/ports'
import { checkCheapKey } from './key-files.ts'
import type { NameContents } from './name-content.ts'

/** Rethrows an error with the labels as the owner has written them. */
export const asSeenBy =
  (owner: string) =>
  (error: unknown): never => {
    if (error instanceof ApiError) error.message = error.message.replace(`"${owner}/`, '"')
    throw error
  }

/** @param contents - must know only the owner's pins */
export function viewNames(names: OwnNames, owner: string, contents: () => Pick<NameContents, 'describe'>): OwnNames {
  const stored = (which: string): string => withOwner(owner, which)
  const shown = <T extends OwnName>(name: T): T => ({ ...name, label: withoutOwner(name.label) })
  const answer = (asked: Promise<OwnName>): Promise<OwnName> => asked.then(shown, asSeenBy(owner))
  const newLabel = (label: string): string => {
    checkPlainLabel(label)
    return stored(label)
  }
  const refuseKeys = (): Promise<never> =>
    Promise.reject(new ApiError('forbidden', `the owner ${owner} cannot export or restore keys. Ask an admin`))
  return {
    async list({ withContent = false, ...call } = {}) {
      const own = (await names.list(call)).filter(({ label }) => ownerIn(label) === owner).map(shown)
      return withContent ? await contents().describe(own, call) : own
    },
    get: (which, call) => answer(names.get(stored(which), call)),
    async create(label, call) {
      // Making one occupies a thread for seconds, and cannot be aborted.
      if (call?.keyType === 'rsa')
        throw new BadRequestError('an owner cannot create an RSA key. Use the type ed25519, or import the key')
      return await answer(names.create(newLabel(label), call))
    },
    publish: (which, value, call) => answer(names.publish(stored(which), value, call)),
    rename: async (which, label, call) => await answer(names.rename(stored(which), newLabel(label), call)),
    remove: (which, call) => answer(names.remove(stored(which), call)),
    async importKey(label, key, call) {
      checkCheapKey(key)
      return await answer(names.importKey(newLabel(label), key, call))
    },
    sign: (which, message, call) => names.sign(stored(which), message, call).catch(asSeenBy(owner)),
    publicKey: (which, call) => names.publicKey(stored(which), call).catch(asSeenBy(owner)),
    exportKey: refuseKeys,
    saved: refuseKeys,
    restore: refuseKeys
  }
}
