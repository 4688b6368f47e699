/**
 * Defines the stored record of the cluster's own IPNS names, and the commands that change them (decision 0053).
 * `pin-batch.ts` applies the commands, and `features/names/own/` proposes them. Keys and signed records are treated as
 * opaque bytes, so applying a command needs no cryptography.
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import type { NameValue, PeerIdString } from '@quorate/client/api'
import type { KeyType } from '@quorate/ports'
import { MAX_LABEL_CHARACTERS, MAX_RECORD_BYTES, ownerIn } from '@quorate/rules'
import * as codec from '../codec.ts'

/** Maximum number of names in a cluster. It bounds the memory that names use on every peer. */
export const MAX_NAMES = 1000
/**
 * Maximum number of names for each owner, and for all owners together. The rest of `MAX_NAMES` is reserved for the
 * operators.
 */
export const MAX_OWNER_NAMES = { each: 20, all: 800 } as const
/** Maximum size of a private key. An RSA key of 8192 bits takes about 4,700 bytes. */
const MAX_KEY_BYTES = 8 * 1024
const RECORD_VERSION = 1
const KEY_TYPES: readonly KeyType[] = ['ed25519', 'rsa', 'secp256k1']

export interface StoredPublication extends NameValue {
  /** The signed IPNS record. */
  readonly record: Uint8Array
}

const limitedBytes = (maxBytes: number) =>
  codec.checked(codec.copiedBytes, ({ length }) => length > maxBytes && `a part of a name has ${length} bytes`)

/** A sequence number. It is stored as decimal digits, because its 64 bits do not fit into a JavaScript number. */
const sequence = codec.converted<bigint, string>(codec.string, String, (digits) => {
  if (!/^\d{1,20}$/.test(digits)) throw new MalformedError('the sequence of a name is not a number')
  return BigInt(digits)
})

const publication: codec.Codec<StoredPublication> = codec.struct({
  value: codec.checked(codec.string, ({ length }) => length > MAX_RECORD_BYTES && 'the value of a name is too long'),
  sequence,
  ttlMs: codec.varint,
  lifetimeMs: codec.varint,
  publishedMs: codec.varint,
  expiresAtMs: codec.varint,
  record: limitedBytes(MAX_RECORD_BYTES)
})

const head = codec.parsed(codec.struct({ id: codec.string, label: codec.string, keyType: codec.string }), (name) => {
  const keyType = KEY_TYPES.find((known) => known === name.keyType)
  // The ID becomes part of a database key, so only letters and digits are allowed.
  if (!/^[A-Za-z0-9]{1,128}$/.test(name.id) || keyType === undefined || name.label.length > MAX_LABEL_CHARACTERS)
    throw new MalformedError('it is not the record of a name')
  return { id: name.id, label: name.label, keyType } as const
})

// `blank-keys.ts` relies on the key following directly after its type.
const storedName = codec.extended(head, {
  /** The private key in libp2p's protobuf encoding. It is empty in a `name-update` command. */
  key: limitedBytes(MAX_KEY_BYTES),
  /**
   * True if the key was generated outside the cluster. The network may then have IPNS records that the cluster has not
   * seen.
   */
  isImported: codec.flag,
  createdMs: codec.varint,
  /**
   * The log index of the last change. In a `name-update` command, it is the revision that the command expects to
   * replace.
   */
  revision: codec.varint,
  /** The highest sequence number that the cluster has signed or seen. `published.sequence <= highestSequence` */
  highestSequence: sequence,
  published: codec.trailing(publication)
})
export type StoredName = Required<codec.Value<typeof storedName>>

/** All names of the cluster, by the ID of their key. */
export type StoredNames = ReadonlyMap<PeerIdString, StoredName>

const keylessName = codec.converted(codec.rest, (name) => encodeName(withoutKey(name)), decodeName)

/** The commands that change names. */
export const nameCommands = {
  'name-create': codec.struct({ name: codec.converted(codec.rest, encodeName, decodeName) }),
  /** Replaces all fields of a name except its key. Fails if the stored name has a different revision. */
  'name-update': codec.struct({ name: keylessName }),
  'name-remove': codec.struct({ id: codec.string })
}
export type NameOperation = codec.Commands<typeof nameCommands>

export type NameErrorCode = 'NAME_EXISTS' | 'NAME_NOT_FOUND' | 'NAME_CHANGED' | 'TOO_MANY_NAMES'

export const withoutKey = (name: StoredName): StoredName => ({ ...name, key: new Uint8Array(0) })

/**
 * Computes the effect of the command at log index `index`. Returns the new record of the name, or a refusal. The
 * returned `name` is undefined if the command removes the name.
 */
export function nextName(
  names: StoredNames,
  operation: NameOperation,
  index: number
): { id: PeerIdString; name: StoredName | undefined } | { code: NameErrorCode; message: string } {
  const { id } = operation.kind === 'name-remove' ? operation : operation.name
  const before = names.get(id)
  if (operation.kind !== 'name-create' && before === undefined)
    return { code: 'NAME_NOT_FOUND', message: `the cluster has no name ${id}` }
  if (operation.kind === 'name-remove') return { id, name: undefined }
  const { name } = operation
  const owner = ownerIn(name.label)
  if (operation.kind === 'name-update') {
    if (before?.revision !== name.revision)
      return { code: 'NAME_CHANGED', message: `the name "${before?.label}" was changed at the same time` }
  } else if (before !== undefined) {
    const isVisible = owner === undefined || owner === ownerIn(before.label)
    const label = isVisible ? `, with the label "${before.label}"` : ''
    return { code: 'NAME_EXISTS', message: `the cluster has this key already${label}` }
  } else if (names.size >= MAX_NAMES)
    return { code: 'TOO_MANY_NAMES', message: `there are already ${MAX_NAMES} names. Remove some first` }
  if (names.values().some((other) => other.label === name.label && other.id !== id))
    return { code: 'NAME_EXISTS', message: `a name with the label "${name.label}" exists already` }
  if (owner !== undefined && owner !== ownerIn(before?.label ?? '')) {
    const message = lackOfRoom(
      Array.from(names.values(), ({ label }) => label),
      owner,
      MAX_OWNER_NAMES,
      'names'
    )
    if (message !== undefined) return { code: 'TOO_MANY_NAMES', message }
  }
  return { id, name: { ...name, key: before?.key ?? name.key, revision: index } }
}

/**
 * Returns the reason why an owner cannot have one more name or follow, or undefined if it can.
 *
 * @param present - the labels or IDs of all existing ones
 */
export function lackOfRoom(
  present: readonly string[],
  owner: string,
  { each, all }: { readonly each: number; readonly all: number },
  what: string
): string | undefined {
  const owners = present.flatMap((text) => ownerIn(text) ?? [])
  if (owners.filter((other) => other === owner).length >= each)
    return `the owner ${owner} has ${each} ${what}, which is its limit. Remove some first`
  return owners.length < all ? undefined : `the cluster has no room for more ${what} of owners. Ask its operators`
}

export function encodeName(name: StoredName): Uint8Array {
  return codec.encode(storedName, name, new ByteWriter().u8(RECORD_VERSION))
}

/** The result shares no memory with `bytes`. @throws {MalformedError} if the bytes are not exactly one record */
export function decodeName(bytes: Uint8Array): StoredName {
  const reader = new ByteReader(bytes)
  codec.readVersion(reader, 'a name', RECORD_VERSION)
  return codec.decode(storedName, reader) as StoredName
}
