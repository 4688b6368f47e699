/** An owner who reaches its tree over WebDAV. */

import { type Daemon, until } from '../support/daemon.ts'

/** Creates the owner `alice`, and returns its token once each of the daemons accepts it. */
export async function createOwner(daemons: readonly Daemon[], quotaBytes: number): Promise<string> {
  const { client } = daemons[0]!
  await client.ownerCreate('alice', { quotaBytes })
  const { token } = await client.tokenCreate({ role: 'pin', owner: 'alice' })
  for (const daemon of daemons)
    await until(`${daemon.name} serves the tree`, async () => (await send(daemon, token, 'HEAD', '/')).status === 200)
  return token
}

export const basic = (token: string): string => `Basic ${btoa(`alice:${token}`)}`

/** Sends one request for a path of the tree, and reads the whole response. */
export async function send(
  { api }: Daemon,
  token: string,
  method: string,
  path: string,
  { body = null, headers }: { body?: string | null; headers?: Record<string, string> } = {}
): Promise<{ status: number; headers: Headers; text: string }> {
  const response = await fetch(`${api}/dav${path}`, {
    method,
    body,
    headers: { Authorization: basic(token), ...headers }
  })
  return { status: response.status, headers: response.headers, text: await response.text() }
}
