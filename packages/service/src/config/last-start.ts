/**
 * `last-start.json` says under which name, in which datacenter and with which secret a node last started. Options and files outside the folder may set
 * these, so nothing else in the folder knows them. `consul-settings.ts` reads the file, and `agent/read-config.ts` writes it.
 *
 * A member without this file last ran without Consul's keys. A damaged file counts as missing.
 */

import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import * as z from 'zod'
import { readClientFile } from '../clients/client-file.ts'
import { readChecked, readMembership, writeChecked } from '../members/group-file.ts'
import type { ServiceConfig } from './schema.ts'

const FILE = 'last-start.json'

const schema = z.object({
  datacenter: z.string(),
  name: z.string(),
  /** The result of `fingerprint`. */
  secret: z.string(),
  /** The port of the cluster network. */
  port: z.string(),
  /** Keys of `refusedKeys` that the node had already when a release ignored them. They do not stop it. */
  tolerated: z.array(z.string())
})

export type LastStart = z.infer<typeof schema>

export const readLastStart = (folder: string): Promise<LastStart | undefined> =>
  readChecked(join(folder, FILE), schema).catch(() => undefined)

export async function saveLastStart(config: ServiceConfig, tolerated: readonly string[]): Promise<void> {
  const record = describeStart(config, tolerated)
  if (!isDeepStrictEqual(record, await readLastStart(config.folder))) await writeChecked(config.folder, FILE, record)
}

export const describeStart = ({ cluster }: ServiceConfig, tolerated: readonly string[]): LastStart => ({
  datacenter: cluster.datacenter,
  name: cluster.peername,
  secret: fingerprint(cluster.secret),
  port: cluster.listenMultiaddress[0]?.split('/').at(-1) ?? '',
  tolerated: [...tolerated]
})

/** Tells secrets apart, and is too short to confirm a guess. */
const fingerprint = (secret: Uint8Array | undefined): string =>
  secret === undefined ? '' : createHash('sha256').update(secret).digest('hex').slice(0, 8)

/** What the node of this folder is in its cluster. Undefined if it is in none. The start itself reports damaged files. */
export async function roleIn(folder: string): Promise<'server' | 'client' | undefined> {
  if ((await readMembership(folder).catch(() => undefined))?.state === 'member') return 'server'
  return (await readClientFile(folder).catch(() => undefined))?.removed === false ? 'client' : undefined
}

/** Those of the refused keys that do not stop the node of this folder. */
export async function toleratedIn(folder: string, refused: readonly string[]): Promise<readonly string[]> {
  if (refused.length === 0 || (await roleIn(folder)) === undefined) return []
  const last = await readLastStart(folder)
  return refused.filter((key) => last?.tolerated.includes(key) ?? true)
}
