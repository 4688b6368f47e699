/**
 * Reads and writes `last-start.json`, which records the name, datacenter and port with which a node last started, and
 * the address of its REST API. These settings may come from options or from files outside the data folder, so no other
 * file in the folder records them. `agent/run.ts` writes the file. `agent/process/consul-settings.ts` and
 * `running-peer.ts` read it.
 *
 * If a member has no such file, its last run did not use Consul's configuration keys. A damaged file is treated as
 * missing.
 */

import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { ConfigFlag, ServiceConfig } from '@quorate/config'
import * as z from 'zod'
import { readClientFile } from './client-file.ts'
import { readChecked, readMembership, writeChecked } from './group-file.ts'

const FILE = 'last-start.json'

/** The settings that a member keeps across restarts, identified by the long names of their options. */
export const KEPT_OPTIONS = ['datacenter', 'node', 'serf-lan-port'] as const

const schema = z.object({
  inUse: z.record(z.enum(KEPT_OPTIONS), z.string()),
  /**
   * For each setting, the value that Consul's configuration key had when the key was last in effect. That value applies
   * again after a start in which another option overrode the key.
   */
  followed: z.partialRecord(z.enum(KEPT_OPTIONS), z.string()),
  /** Whether the cluster secret was ever derived from a Consul gossip key. */
  usedEncrypt: z.boolean(),
  /**
   * Consul keys that are normally refused, but that the node already had under a release that ignored them. They do not
   * prevent the node from starting.
   */
  tolerated: z.array(z.string()),
  /** Releases before 0.13.0 write neither `peerId` nor `restApi`. */
  peerId: z.string().optional(),
  restApi: z.object({ address: z.string(), https: z.boolean() }).optional(),
  /** The option, variable or file that overrode a key of `service.json`, by the name of the key. */
  overrides: z.record(z.string(), z.string()).optional()
})

type LastStart = z.infer<typeof schema>

export const readLastStart = (folder: string): Promise<LastStart | undefined> =>
  readChecked(join(folder, FILE), schema).catch(() => undefined)

/** Writes `last-start.json` if its content has changed. The caller must hold the lock of the folder. */
export async function saveLastStart(
  config: ServiceConfig,
  flags: readonly ConfigFlag[],
  peerId?: string,
  overrides: Record<string, string> = {}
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
    ...(restApi && { restApi }),
    ...(Object.keys(overrides).length > 0 && { overrides })
  }
  if (!isDeepStrictEqual(record, last)) await writeChecked(config.folder, FILE, record)
}

/** Returns the first listen address of the REST API, or undefined if the API has no address. */
export function restApiOf({ api: { restapi } }: ServiceConfig): LastStart['restApi'] {
  const address = restapi?.httpListenMultiaddress[0]
  return address === undefined ? undefined : { address, https: restapi?.sslCertFile !== undefined }
}

export const keptValues = ({ cluster }: ServiceConfig): LastStart['inUse'] => ({
  datacenter: cluster.datacenter,
  node: cluster.peername,
  'serf-lan-port': cluster.listenMultiaddress[0]?.split('/').at(-1) ?? ''
})

/** Compares two values of a setting. As with DNS names, case is ignored. */
export const isSame = (value: unknown, kept: string | undefined): boolean =>
  typeof value === 'string' && value.toLowerCase() === kept?.toLowerCase()

/**
 * Returns the role that the node of this folder has in its cluster, or undefined if it is not in a cluster. Damaged
 * files are ignored here, because a later step of the start reports them.
 */
export async function roleIn(folder: string): Promise<'server' | 'client' | undefined> {
  if ((await readMembership(folder).catch(() => undefined))?.state === 'member') return 'server'
  return (await readClientFile(folder).catch(() => undefined))?.removed === false ? 'client' : undefined
}

/**
 * Returns the refused Consul keys that are tolerated for the node of this folder, and so do not prevent it from
 * starting.
 */
export async function toleratedIn(folder: string, refused: readonly string[]): Promise<readonly string[]> {
  if (refused.length === 0 || (await roleIn(folder)) === undefined) return []
  const last = await readLastStart(folder)
  return refused.filter((key) => last?.tolerated.includes(key) ?? true)
}
