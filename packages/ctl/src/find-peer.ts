/** Reads an operand that names a member. Messages call peers by their names, so commands take these too. */

import { parsePeerId } from '@quorate/client'
import { parseOption } from './arguments.ts'
import type { Context } from './context.ts'
import { CtlError } from './io.ts'

/** @param text - a peer ID, or the name of a member. @throws {CtlError} */
export async function findPeer(context: Context, text: string): Promise<string> {
  try {
    return parseOption('peer ID', text, parsePeerId)
  } catch (error) {
    const ids = await membersNamed(context, text).catch(() => Promise.reject(error))
    if (ids.length === 1) return ids[0]!
    if (ids.length > 1)
      throw new CtlError(
        `${ids.length} members are named ${JSON.stringify(text)}. Give one of their IDs: ${ids.join(', ')}`
      )
    if (error instanceof Error) error.message += '. No member has this name either'
    throw error
  }
}

async function membersNamed({ client, signal }: Context, text: string): Promise<readonly string[]> {
  const found = new Set<string>()
  for await (const { id, peername } of client.peers({ signal })) if (text !== '' && peername === text) found.add(id)
  // Gossip also has the names of members that do not answer.
  for await (const { id, name } of client.members({ signal })) if (name === text) found.add(id)
  return [...found]
}
