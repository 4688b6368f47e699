/**
 * Reads everything other than pins from a Kubo daemon: its settings, its keys and their IPNS records. It uses the RPC
 * API and the repository folder, and changes nothing.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { peerIdFromString } from '@libp2p/peer-id'
import { type AbortOptions, each, errorCode, errorMessage, fallbackOn } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import { EMPTY_FOLDER, IpfsRequestError } from '@quorate/ipfs'
import type { KuboReader } from '@quorate/ipfs/kubo-reader'
import { shown } from '@quorate/rules'
import { base32 } from 'multiformats/bases/base32'
import * as z from 'zod'
import { readKeyFile, verifyRecord } from '../../names/index.ts'
import type { KuboName } from './kubo-names.ts'

const LOOKUPS_AT_ONCE = 16
/** Timeout of a DHT lookup. When it passes, Kubo returns the best record that it has found so far. */
const LOOKUP_TIMEOUT = '20s'
/** The default TTL of Kubo's IPNS records. */
const DEFAULT_TTL_MS = 5 * 60_000

/** Kubo writes a list with one entry as a string, and an empty one as null. */
const list = z
  .union([z.string(), z.array(z.string())])
  .nullish()
  .transform((value) => [value ?? []].flat())
const section = <Shape extends z.ZodRawShape>(shape: Shape) =>
  z.preprocess((value) => value ?? {}, z.looseObject(shape))

/** Schema of Kubo's configuration. Unknown settings are preserved, so that `other-settings.ts` can list them. */
export const kuboConfig = z.looseObject({
  Identity: section({ PeerID: z.string().nullish(), PrivKey: z.string().nullish() }),
  Addresses: section({ Swarm: list, Announce: list, AppendAnnounce: list, Gateway: list }),
  Bootstrap: list,
  Routing: section({ Type: z.string().nullish() }),
  Provide: section({ Enabled: z.boolean().nullish() }),
  Bitswap: section({ ServerEnabled: z.boolean().nullish(), Libp2pEnabled: z.boolean().nullish() }),
  Gateway: section({
    PublicGateways: z
      .record(z.string(), z.looseObject({ UseSubdomains: z.boolean().nullish(), Paths: list }).nullable())
      .nullish()
  })
})

export type KuboConfig = z.infer<typeof kuboConfig>

export interface KuboNode {
  readonly config: KuboConfig
  /** The reason why Kubo's content is considered private. Undefined if Kubo is on the public network. */
  readonly privateBecause: string | undefined
  /** The folder of Kubo's repository. Undefined if it cannot be read. */
  readonly folder: string | undefined
  readonly hasSwarmKey: boolean
  readonly names: readonly KuboName[]
  /** The size of Kubo's repository, which is an upper bound for the space that its pins need. */
  readonly repoBytes: number
  /** The root CID of Kubo's mutable file system (`ipfs files`). Undefined if that is empty. */
  readonly mutableRoot: string | undefined
}

export interface KuboNodeInit extends AbortOptions {
  /** Candidate folders for Kubo's repository. The folder that Kubo itself reports is tried after these. */
  readonly folders: readonly string[]
  readonly skipNames: boolean
}

/**
 * Reads the settings and names of a Kubo daemon.
 *
 * @throws {Error} if Kubo does not respond, or if a key cannot be taken over
 */
export async function readKuboNode(kubo: KuboReader, init: KuboNodeInit): Promise<KuboNode> {
  const { ID: id, Addresses: addresses } = await kubo.ask('id', init)
  const repo = await findRepository(kubo, String(id), init)
  const config = repo?.config ?? kuboConfig.parse(await kubo.ask('config/show', init))
  const hasSwarmKey = repo !== undefined && (await exists(join(repo.folder, 'swarm.key')))
  const privateBecause =
    (hasSwarmKey ? 'Kubo has a swarm.key' : privateByConfig(config)) ??
    (repo === undefined ? 'it is not known whether Kubo has a swarm.key' : undefined) ??
    // The running daemon is checked too, because options of `ipfs daemon` such as `--offline` are not in the
    // configuration.
    (Array.isArray(addresses) && addresses.length > 0 ? undefined : 'Kubo is offline') ??
    (config.Routing.Type === 'delegated' || (await hasDht(kubo, init)) ? undefined : 'Kubo runs without the DHT')
  const { RepoSize } = await kubo.ask('repo/stat', { ...init, params: { 'size-only': 'true' } })
  const files = await kubo.ask('files/stat', { ...init, args: ['/'], params: { offline: 'true' } })
  return {
    config,
    privateBecause,
    folder: repo?.folder,
    hasSwarmKey,
    names: repo === undefined || init.skipNames ? [] : await readNames(kubo, repo, init),
    repoBytes: Number(RepoSize),
    mutableRoot: files.Blocks === 0 ? undefined : String(files.Hash)
  }
}

/**
 * Returns the reason why Kubo's configuration keeps its content private, or undefined if it is public. Doubtful cases
 * count as private, because announcing content cannot be undone.
 */
export function privateByConfig({ Routing: { Type }, Bootstrap, Bitswap }: KuboConfig): string | undefined {
  if (Bitswap.ServerEnabled === false || Bitswap.Libp2pEnabled === false)
    return "Kubo's Bitswap gives content to no other node"
  if (Type === 'none' || Type === 'custom') return `Kubo's Routing.Type is ${Type}`
  const isPublic = Bootstrap.some((address) => address === 'auto' || /[./]bootstrap\.libp2p\.io\//.test(address))
  return isPublic ? undefined : "Kubo's Bootstrap has no node of the public network"
}

const hasDht = async (kubo: KuboReader, options: AbortOptions): Promise<boolean> =>
  (await unlessRefused(kubo.ask('stats/dht', options))) !== undefined

const unlessRefused = <T>(call: Promise<T>): Promise<T | undefined> => call.catch(fallbackOn(IpfsRequestError))

interface Repository {
  readonly folder: string
  readonly config: KuboConfig
}

/**
 * Finds the repository folder of this Kubo. It is needed because the RPC API exposes neither private keys nor
 * `swarm.key`.
 */
async function findRepository(kubo: KuboReader, id: string, init: KuboNodeInit): Promise<Repository | undefined> {
  const faults: string[] = []
  async function* folders(): AsyncGenerator<string> {
    yield* init.folders
    // This is the last resort, because Kubo counts all its blocks to answer the request.
    yield String((await kubo.ask('repo/stat', init)).RepoPath)
  }
  for await (const folder of folders()) {
    try {
      const config = kuboConfig.parse(JSON.parse(await readFile(join(folder, 'config'), 'utf8')))
      if (config.Identity.PeerID === id) return { folder, config }
      faults.push(`${folder} is that of another Kubo`)
    } catch (error) {
      // The parser's message is not shown, because it may quote the private key.
      faults.push(`${join(folder, 'config')}: ${errorCode(error) ?? 'it is no configuration of Kubo'}`)
    }
  }
  if (init.skipNames) return undefined
  throw new Error(
    `cannot read the repository of Kubo, which has its keys (${[...new Set(faults)].join('; ')}). Name it with --kubo-repo, or add --skip-names`
  )
}

async function readNames(kubo: KuboReader, { folder, config }: Repository, options: AbortOptions): Promise<KuboName[]> {
  const { Keys } = await kubo.ask('key/list', options)
  const keys = z.array(z.object({ Name: z.string(), Id: z.string() })).parse(Keys)
  const names: KuboName[] = []
  await each(keys, LOOKUPS_AT_ONCE, async ({ Name: label, Id: name }) => {
    const record = await recordOf(kubo, name, options)
    // Every Kubo has the key `self`. It is skipped unless the user has published something under it.
    if (label === 'self' && [undefined, `/ipfs/${EMPTY_FOLDER}`].includes(record.published?.value)) return
    try {
      const file =
        label === 'self'
          ? Buffer.from(config.Identity.PrivKey ?? '', 'base64')
          : await readFile(join(folder, 'keystore', `key_${base32.baseEncode(Buffer.from(label))}`))
      const { id, key } = await readKeyFile(file)
      if (id !== peerIdFromString(name).toString()) throw new Error('its file has another key')
      names.push({ label, id, key: Buffer.from(key).toString('base64'), ...record })
    } catch (cause) {
      const advice = 'Add --skip-names to switch without the names of Kubo'
      throw new Error(`cannot take over the key ${shown(label)}: ${errorMessage(cause)}. ${advice}`, { cause })
    }
  })
  return names.sort((a, b) => (a.label < b.label ? -1 : 1))
}

async function recordOf(
  kubo: KuboReader,
  name: string,
  options: AbortOptions
): Promise<Pick<KuboName, 'sequence' | 'published'>> {
  const ask = (command: string, params: Record<string, string>) =>
    unlessRefused(kubo.ask(command, { ...options, args: [`/ipns/${name}`], params }))
  const found = await ask('routing/get', { timeout: LOOKUP_TIMEOUT })
  const record = await verifyRecord(
    peerIdFromString(name).toString(),
    Buffer.from(String(found?.Extra ?? ''), 'base64')
  ).catch(() => undefined)
  if (record !== undefined)
    return { sequence: String(record.sequence), published: { value: record.value, ttlMs: record.ttlMs } }
  // A Kubo without routing returns only the value, and no sequence number. That is harmless, because the cluster's new
  // sequence number is the time in milliseconds, which exceeds any counter of Kubo.
  const stored = await ask('name/resolve', { offline: 'true', recursive: 'false', nocache: 'true' })
  return { sequence: '0', published: stored && { value: String(stored.Path), ttlMs: DEFAULT_TTL_MS } }
}
