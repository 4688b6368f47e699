/** The text of an invitation: the secret and the addresses of the inviting peer, as short as possible, because people copy it. */

import { multiaddr } from '@multiformats/multiaddr'
import { ByteReader, ByteWriter, errorMessage } from '@quorate/base'
import { StartError } from '@quorate/config/errors'

const PREFIX = 'quorate-join_'
const SECRET_BYTES = 32

export interface InvitationParts {
  readonly secret: Uint8Array
  /** Each ends in the ID of the inviting peer. */
  readonly addresses: readonly string[]
}

export function formatInvitation({ secret, addresses }: InvitationParts): string {
  const writer = new ByteWriter()
  writer.raw(secret)
  for (const address of addresses) writer.bytes(multiaddr(address).bytes)
  return PREFIX + Buffer.from(writer.finish()).toString('base64url')
}

/** @throws {StartError} if the text is no invitation, for example because a part of it is missing */
export function parseInvitation(text: string): InvitationParts {
  try {
    if (!text.startsWith(PREFIX)) throw new Error(`it does not begin with ${PREFIX}`)
    const reader = new ByteReader(Buffer.from(text.slice(PREFIX.length), 'base64url'))
    const secret = reader.raw(SECRET_BYTES)
    const addresses: string[] = []
    while (reader.remaining > 0) addresses.push(multiaddr(reader.bytes()).toString())
    if (addresses.length === 0) throw new Error('it names no peer')
    return { secret, addresses }
  } catch (error) {
    throw new StartError(`this is not a complete invitation: ${errorMessage(error)}`, { cause: error })
  }
}
