/**
 * `last-start.json` says under which name, in which datacenter and on which port a node last started, and where its REST API listens. Options and files
 * outside the folder may set these, so nothing else in the folder knows them. `consul-settings.ts` and `node/data-folder/running-peer.ts` read the file, and
 * `agent/run.ts` writes it.
 *
 * A member without this file last ran without Consul's keys. A damaged file counts as missing.
 */

import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { ConfigFlag, ServiceConfig } from '@quorate/config'
import * as z from 'zod'
import { readClientFile } from './client-file.ts'
import { readChecked, readMembership, writeChecked } from './group-file.ts'

const FILE = 'last-start.json'

/** The settings that a member keeps, by the long name of their option. */
export const KEPT_OPTIONS = ['datacenter', 'node', 'serf-lan-port'] as const

const schema = z.object({
  inUse: z.record(z.enum(KEPT_OPTIONS), z.string()),
  /** The value of Consul's key when it was last in use. It counts again after a start with another option. */
  followed: z.partialRecord(z.enum(KEPT_OPTIONS), z.string()),
  /** Whether the secret was ever derived from a gossip key. */
  usedEncrypt: z.boolean(),
  /** Refused keys that the node had already when a release ignored them. They do not stop it. */
  tolerated: z.array(z.string()),
  /** Releases before 0.13.0 write neither the ID nor the API. */
  peerId: z.string().optional(),
  restApi: z.object({ address: z.string(), https: z.boolean() }).optional()
})

type LastStart = z.infer<typeof schema>

export const readLastStart = (folder: string): Promise<LastStart | undefined> =>
  readChecked(join(folder, FILE), schema).catch(() => undefined)

/** Writes the file if it has changed. The caller must hold the lock of the folder. */
export async function saveLastStart(
  config: ServiceConfig,
  flags: readonly ConfigFlag[],
  peerId?: string
): Promise<void> {
  const last = await readLastStart(config.folder)
  const inUse = keptValues(config)
  const followed = { ...last?.followed }
  for (const option of KEPT_OPTIONS) {
    const value = config.consulKeys?.settings.get(option)?.value
    if (isSame(value, inUse[option])) followed[option] = inUse[option]
  }
  const usedEncrypt = last?.usedEncrypt === true || flags.some(({ variable }) => variable === 'CLUSTER_SECRET')
  const tolerated = [...(config.consulKeys?.tolerated ?? [])]
  const restApi = restApiOf(config)
  const record: LastStart = {
    inUse,
    followed,
    usedEncrypt,
    tolerated,
    ...(peerId && { peerId }),
    ...(restApi && { restApi })
  }
  if (!isDeepStrictEqual(record, last)) await writeChecked(config.folder, FILE, record)
}

/** The first address of the REST API. Undefined if it has none. */
export function restApiOf({ api: { restapi } }: ServiceConfig): LastStart['restApi'] {
  const address = restapi?.httpListenMultiaddress[0]
  return address === undefined ? undefined : { address, https: restapi?.sslCertFile !== undefined }
}

export const keptValues = ({ cluster }: ServiceConfig): LastStart['inUse'] => ({
  datacenter: cluster.datacenter,
  node: cluster.peername,
  'serf-lan-port': cluster.listenMultiaddress[0]?.split('/').at(-1) ?? ''
})

/** The case of a name does not matter, as in DNS. */
export const isSame = (value: unknown, kept: string | undefined): boolean =>
  typeof value === 'string' && value.toLowerCase() === kept?.toLowerCase()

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
