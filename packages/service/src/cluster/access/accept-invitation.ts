/**
 * Redeems an invitation on a new machine, to get the cluster secret from the inviting peer. `invitations.ts` describes
 * the protocol. Called by `quorate-service join`.
 */

import type { MultiaddrConnection, PrivateKey, Upgrader } from '@libp2p/interface'
import { defaultLogger } from '@libp2p/logger'
import { peerIdFromString } from '@libp2p/peer-id'
import { tcp } from '@libp2p/tcp'
import { byteStream, lpStream } from '@libp2p/utils'
import { multiaddr } from '@multiformats/multiaddr'
import { errorMessage } from '@quorate/base'
import { peerIdOf } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { greetingBytes, INVITED } from '@quorate/wire'
import { parseInvitation } from './invitation-text.ts'
import { encrypter, MAX_MESSAGE_BYTES, welcomeSchema } from './invitations.ts'

const TIMEOUT_MS = 8_000

/** What the inviting peer sends to a machine that it accepts. */
export type InvitationAnswer = Exclude<ReturnType<typeof welcomeSchema.parse>, { error: string }>

/**
 * Presents an invitation to the inviting peer and returns its response.
 *
 * @param privateKey - the identity of this machine. Afterwards, only this identity can use the invitation
 * @throws {StartError} if the inviting peer cannot be reached or refuses
 */
export async function acceptInvitation(text: string, privateKey: PrivateKey): Promise<InvitationAnswer> {
  const { secret, addresses } = parseInvitation(text)
  const failures: string[] = []
  for (const address of addresses) {
    try {
      const answer = await ask(address, Buffer.from(secret).toString('base64url'), privateKey)
      if ('error' in answer) throw new StartError(`the cluster refuses this machine: ${answer.error}`)
      // The address from the invitation comes first, because it is known to work from this machine.
      return { ...answer, addresses: [...new Set([address, ...answer.addresses])] }
    } catch (error) {
      if (error instanceof StartError) throw error
      failures.push(`${address}: ${errorMessage(error)}`)
    }
  }
  throw new StartError(`cannot reach the peer that has invited this machine. ${failures.join('; ')}`)
}

async function ask(address: string, secret: string, privateKey: PrivateKey) {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const inviting = peerIdFromString(peerIdOf(address) ?? '')
  const talk = async (connection: MultiaddrConnection): Promise<unknown> => {
    try {
      const bytes = byteStream(connection)
      await bytes.write(INVITED, { signal })
      await bytes.read({ bytes: greetingBytes, signal })
      bytes.unwrap()
      // This handshake fails unless the other side has the private key of the inviting peer.
      const secured = await encrypter(privateKey).secureOutbound(connection, {
        remotePeer: inviting,
        skipStreamMuxerNegotiation: true,
        signal
      })
      const messages = lpStream(secured.connection, { maxDataLength: MAX_MESSAGE_BYTES })
      await messages.write(Buffer.from(JSON.stringify({ secret })), { signal })
      return JSON.parse(Buffer.from((await messages.read({ signal })).subarray()).toString())
    } finally {
      connection.abort(new Error('done'))
    }
  }
  // The transport passes each raw connection to an upgrader, which normally turns it into a libp2p connection. This
  // upgrader runs the invitation protocol instead.
  const upgrader = { upgradeOutbound: talk } as unknown as Upgrader
  const answer: unknown = await tcp()({ logger: defaultLogger() }).dial(multiaddr(address), { upgrader, signal })
  return welcomeSchema.parse(answer)
}
