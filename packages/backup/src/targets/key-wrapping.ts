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

export interface Opened {
  /** For all other files, at least one. */
  readonly identities: readonly string[]
  /** Those that only a password in no normal form of Unicode opens. */
  readonly lackingNormalForm: readonly string[]
}

const normalFormsOf = (password: string): string[] => [password.normalize('NFC'), password.normalize('NFD')]

/** @returns a key file */
export function wrapIdentity(identity: string, password: string): Promise<Uint8Array> {
  const encrypter = new Encrypter()
  encrypter.setPassphrase(password)
  encrypter.setScryptWorkFactor(SCRYPT_LOG_N)
  return encrypter.encrypt(`${identity}\n`)
}

export async function newKeyFile(key: Key): Promise<Opened & { readonly bytes: Uint8Array }> {
  if (key.type === 'password') {
    const identity = await generateIdentity()
    const lackingNormalForm = normalFormsOf(key.password).includes(key.password) ? [] : [identity]
    return { bytes: await wrapIdentity(identity, key.password), identities: [identity], lackingNormalForm }
  }
  const [recipient, identity] = [...(await byRecipient(key))][0]!
  const encrypter = new Encrypter()
  encrypter.addRecipient(recipient)
  return { bytes: await encrypter.encrypt(`${recipient}\n`), identities: [identity], lackingNormalForm: [] }
}

/**
 * @param files - intact, at least one
 * @throws {TargetError} if the key fits none
 */
export async function openKeyFiles(name: string, files: readonly Uint8Array[], key: Key): Promise<Opened> {
  const open = key.type === 'password' ? passwordOpener(key.password) : identityOpener(await byRecipient(key))
  const hasNormalForm = new Map<string, boolean>()
  let problem = `the ${key.type} in ${key.source} is wrong for ${name}`
  if (key.type === 'password' && key.password !== key.password.trim())
    problem += '. It begins or ends with a space, which counts'
  for (const bytes of files) {
    const logN = /^-> scrypt \S+ (\d+)$/m.exec(Buffer.from(bytes).toString('latin1'))?.[1]
    if (logN === undefined && key.type === 'password') problem = `${name} needs an identity file, not a password`
    else if (logN !== undefined && key.type === 'identity') problem = `${name} needs a password, not an identity file`
    else if (Number(logN) > MAX_SCRYPT_LOG_N)
      problem = `the key of ${name} has the scrypt work factor ${logN}. The limit is ${MAX_SCRYPT_LOG_N}`
    else {
      const { identity, isNormal = true } = await open(bytes)
      if (identity) hasNormalForm.set(identity, isNormal || hasNormalForm.get(identity) === true)
    }
  }
  const identities = [...hasNormalForm.keys()]
  if (identities.length === 0) throw new TargetError('key', problem)
  return { identities, lackingNormalForm: identities.filter((identity) => !hasNormalForm.get(identity)) }
}

type Opener = (bytes: Uint8Array) => Promise<{ identity?: string | undefined; isNormal?: boolean }>

const textIn = async (bytes: Uint8Array, decrypter: Decrypter): Promise<string> =>
  (await decrypter.decrypt(bytes, 'text').catch(() => '')).trim()

/** One keyboard writes an accented letter as one character, and another as two. */
function passwordOpener(password: string): Opener {
  const normalForms = normalFormsOf(password)
  return async (bytes) => {
    for (const form of new Set([password, ...normalForms])) {
      const decrypter = new Decrypter()
      decrypter.addPassphrase(form)
      const identity = await textIn(bytes, decrypter)
      if (identity !== '') return { identity, isNormal: normalForms.includes(form) }
    }
    return {}
  }
}

function identityOpener(own: ReadonlyMap<string, string>): Opener {
  const decrypter = new Decrypter()
  for (const identity of own.values()) decrypter.addIdentity(identity)
  return async (bytes) => ({ identity: own.get(await textIn(bytes, decrypter)) })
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
