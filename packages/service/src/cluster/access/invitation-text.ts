/**
 * Encodes and decodes the text of an invitation. The text contains the invitation's own secret and the addresses of the
 * inviting peer. It is kept as short as possible, because people copy it by hand.
 */

import { multiaddr } from '@multiformats/multiaddr'
import { ByteReader, ByteWriter, errorMessage } from '@quorate/base'
import { StartError } from '@quorate/config/errors'

const PREFIX = 'quorate-join_'
const SECRET_BYTES = 32

export interface InvitationParts {
  readonly secret: Uint8Array
  /** The addresses of the inviting peer, each ending in its peer ID. */
  readonly addresses: readonly string[]
}

export function formatInvitation({ secret, addresses }: InvitationParts): string {
  const writer = new ByteWriter()
  writer.raw(secret)
  for (const address of addresses) writer.bytes(multiaddr(address).bytes)
  return PREFIX + Buffer.from(writer.finish()).toString('base64url')
}

/**
 * Decodes the text of an invitation.
 *
 * @throws {StartError} if the text is not a valid invitation, for example because part of it is missing
 */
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
