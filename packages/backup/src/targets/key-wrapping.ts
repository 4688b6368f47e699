/**
 * Creates and decrypts the content of a key file.
 *
 * If the user gives a password, the key file contains a random age identity (private key), encrypted with that
 * password. The slow scrypt function then runs once, instead of once for each backup file. If the user gives their own
 * identity, the key file contains only its recipient (public key), and serves to check which identity is the right one.
 */

import { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption'
import type { Key } from './key.ts'
import { TargetError } from './target-error.ts'

/**
 * The scrypt work factor for new key files, which uses 64 MiB of memory. Age's default of 18 uses 256 MiB, which is too
 * much for a daemon.
 */
const SCRYPT_LOG_N = 16
/** The highest accepted work factor, so that a key file cannot make this process use an arbitrary amount of memory. */
const MAX_SCRYPT_LOG_N = 18

export interface Opened {
  /** The identities that decrypt the backup files. There is at least one. */
  readonly identities: readonly string[]
  /** The identities that can be unlocked only with a password that is not in a Unicode normal form. */
  readonly lackingNormalForm: readonly string[]
}

const normalFormsOf = (password: string): string[] => [password.normalize('NFC'), password.normalize('NFD')]

/**
 * Encrypts an identity with a password.
 *
 * @returns the content of a key file
 */
export function wrapIdentity(identity: string, password: string): Promise<Uint8Array> {
  const encrypter = new Encrypter()
  encrypter.setPassphrase(password)
  encrypter.setScryptWorkFactor(SCRYPT_LOG_N)
  return encrypter.encrypt(`${identity}\n`)
}

export async function newKeyFile(key: Key): Promise<Opened & { readonly bytes: Uint8Array }> {
  if (key.type === 'password') {
    // The library's default is a post-quantum key, which `age` before 1.3 cannot read.
    const identity = await generateX25519Identity()
    const lackingNormalForm = normalFormsOf(key.password).includes(key.password) ? [] : [identity]
    return { bytes: await wrapIdentity(identity, key.password), identities: [identity], lackingNormalForm }
  }
  const [recipient, identity] = [...(await byRecipient(key))][0]!
  const encrypter = new Encrypter()
  encrypter.addRecipient(recipient)
  return { bytes: await encrypter.encrypt(`${recipient}\n`), identities: [identity], lackingNormalForm: [] }
}

/**
 * Decrypts the key files with the user's password or identity.
 *
 * @param files - the contents of the intact key files, at least one
 * @throws {TargetError} if the key opens none of the files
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

/**
 * Returns a function that decrypts a key file with the password, trying it as typed and in both Unicode normal forms.
 * Some keyboards produce an accented letter as one code point, and others as two.
 */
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
    // Discard the library's error, because its message contains the secret key.
    throw new TargetError('key', `the identity file ${source} has a key that is incomplete or mistyped`)
  }
  return found
}
