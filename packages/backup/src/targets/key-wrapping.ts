/**
 * The content of a key file. With a password, it is a random age identity, so that scrypt runs once and not for each file. With the user's own identity, it
 * is only the recipient, and shows which identity fits.
 */

import { Decrypter, Encrypter, generateIdentity, identityToRecipient } from 'age-encryption'
import type { Key } from './key.ts'
import { TargetError } from './target-error.ts'

/** 64 MiB. Age's default of 18 takes 256 MiB, which a daemon cannot spare. */
const SCRYPT_LOG_N = 16
/** A file from a target must not choose how much memory is used. */
const MAX_SCRYPT_LOG_N = 18

/** @returns the file, and the identity for all other files */
export async function newKeyFile(key: Key): Promise<{ bytes: Uint8Array; identity: string }> {
  const encrypter = new Encrypter()
  if (key.type === 'password') {
    const identity = await generateIdentity()
    encrypter.setPassphrase(key.password)
    encrypter.setScryptWorkFactor(SCRYPT_LOG_N)
    return { bytes: await encrypter.encrypt(`${identity}\n`), identity }
  }
  const [recipient, identity] = [...(await byRecipient(key))][0]!
  encrypter.addRecipient(recipient)
  return { bytes: await encrypter.encrypt(`${recipient}\n`), identity }
}

/**
 * @param files - intact, at least one
 * @returns the identities for all other files, at least one
 * @throws {TargetError} if the key fits none
 */
export async function openKeyFiles(name: string, files: readonly Uint8Array[], key: Key): Promise<string[]> {
  const decrypter = new Decrypter()
  const own = key.type === 'identity' ? await byRecipient(key) : undefined
  if (key.type === 'password') decrypter.addPassphrase(key.password)
  for (const identity of own?.values() ?? []) decrypter.addIdentity(identity)
  const identities: string[] = []
  let problem = `the ${key.type} in ${key.source} is wrong for ${name}`
  for (const bytes of files) {
    const logN = /^-> scrypt \S+ (\d+)$/m.exec(Buffer.from(bytes).toString('latin1'))?.[1]
    if (logN === undefined && key.type === 'password') problem = `${name} needs an identity file, not a password`
    else if (logN !== undefined && key.type === 'identity') problem = `${name} needs a password, not an identity file`
    else if (Number(logN) > MAX_SCRYPT_LOG_N)
      problem = `the key of ${name} has the scrypt work factor ${logN}. The limit is ${MAX_SCRYPT_LOG_N}`
    else {
      const text = (await decrypter.decrypt(bytes, 'text').catch(() => '')).trim()
      const identity = own === undefined ? text : own.get(text)
      if (identity) identities.push(identity)
    }
  }
  if (identities.length === 0) throw new TargetError('key', problem)
  return identities
}

async function byRecipient({ identities, source }: Key & { type: 'identity' }): Promise<Map<string, string>> {
  const found = new Map<string, string>()
  try {
    for (const identity of identities) found.set(await identityToRecipient(identity), identity)
  } catch {
    // The library's error repeats the secret.
    throw new TargetError('key', `the identity file ${source} has a key that is incomplete or mistyped`)
  }
  return found
}
