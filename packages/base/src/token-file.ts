/**
 * The token files with which the user of a peer proves who it is, on systems that do not tell who owns a socket. They
 * are named after the address of their API, so that a command finds one without knowing the data folder, and sends it
 * to no other listener.
 */

import { readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { isLoopbackIp } from './machine.ts'
import { orUndefined } from './thrown.ts'

type Environment = Readonly<Record<string, string | undefined>>

/** Windows allows no colon in the name of a file. */
export const tokenFileOf = (env: Environment, ip: string, port: number | string): string =>
  join(env.HOME || homedir(), '.quorate-tokens', `${ip.replaceAll(':', '_')}-${port}`)

/** Returns the token of the API at a URL, if a peer of this user has written one. */
export function readTokenFile(env: Environment, url: string): string | undefined {
  const { hostname, port, protocol } = new URL(url)
  const ip = hostname === 'localhost' ? '127.0.0.1' : hostname.replace(/^\[(.*)\]$/, '$1')
  const wildcards = isLoopbackIp(ip) ? (ip === '::1' ? ['::'] : ['0.0.0.0', '::']) : []
  const read = (at: string): string =>
    readFileSync(tokenFileOf(env, at, port || (protocol === 'https:' ? 443 : 80)), 'utf8')
  return [ip, ...wildcards].map((at) => orUndefined(() => read(at))).find(Boolean)
}
