/**
 * Restricts the operations on names to those of one owner. An owner's names are stored with the label
 * `<owner>/<label>`. This file adds that prefix to requests and removes it from responses. A server resolves
 * `<owner>/<ID>` only among that owner's names.
 */

import { ApiError, BadRequestError } from '@quorate/client/api'
import type { OwnName, OwnNames } from '@quorate/ports'
import { checkPlainLabel, ownerIn, withOwner, withoutOwner } from '@quorate/rules'
import { checkCheapKey } from './key-files.ts'
import type { NameContents } from './name-content.ts'

/**
 * Returns an error handler that removes the owner's prefix from the label in an error message, and rethrows the error.
 */
export const asSeenBy =
  (owner: string) =>
  (error: unknown): never => {
    if (error instanceof ApiError) error.message = error.message.replace(`"${owner}/`, '"')
    throw error
  }

/**
 * Creates the operations on names for one owner.
 *
 * @param contents - returns a content checker, which must see only this owner's pins
 */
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
      // Generating an RSA key occupies a thread for seconds, and cannot be aborted.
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
